//! Value that follows the store's settings, with the background work that is restarted when it changes.

use std::sync::{Arc, Weak};

use cairn_runtime::{Mutex, Tasks};

use crate::system::shutdown;

/// Current value and its users. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Live<T>(Arc<Mutex<LiveState<T>>>);

#[derive(Default)]
struct LiveState<T> {
    value: T,
    /// Weak, because they refer to most parts of the process. A task of each one's parent owns it.
    users: Vec<Weak<LiveUser<T>>>,
}

/// Function that spawns the tasks for a value.
type Starter<T> = Box<dyn Fn(&T, &Tasks) + Send + Sync>;

/// Background work on a value.
struct LiveUser<T> {
    start: Starter<T>,
    parent: Tasks,
    running: Mutex<Tasks>,
}

impl<T: Clone + 'static> Live<T> {
    pub(crate) fn new(value: T) -> Self {
        let users = Vec::new();
        Self(Arc::new(Mutex::new(LiveState { value, users })))
    }

    pub(crate) fn get(&self) -> T {
        self.0.lock().value.clone()
    }

    /// Calls `start` now, and again for each new value until `parent` stops. `start` must not use this `Live`.
    pub(crate) fn run(&self, parent: &Tasks, start: impl Fn(&T, &Tasks) + Send + Sync + 'static) {
        let user = Arc::new(LiveUser {
            start: Box::new(start),
            parent: parent.clone(),
            running: Mutex::new(parent.child()),
        });
        let mut state = self.0.lock();
        user.restart(&state.value);
        state.users.push(Arc::downgrade(&user));
        // A parent does not wait for the tasks of its children.
        parent.spawn_until_done("stop work on the settings", async move {
            user.parent.stopped().await;
            user.stop().await;
        });
    }

    /// Ends all work on the former value, and then starts it with `value`. If this is dropped, call it again.
    pub(crate) async fn replace(&self, value: T) {
        let users = self.0.lock().users.clone();
        for user in users.iter().filter_map(Weak::upgrade) {
            user.stop().await;
        }
        let mut state = self.0.lock();
        state.value = value;
        for user in state.users.iter().filter_map(Weak::upgrade) {
            user.restart(&state.value);
        }
    }
}

impl<T> LiveUser<T> {
    async fn stop(&self) {
        let running = self.running.lock().clone();
        shutdown::stop(&running).await;
    }

    fn restart(&self, value: &T) {
        let mut running = self.running.lock();
        running.stop();
        if !self.parent.is_stopping() {
            *running = self.parent.child();
            (self.start)(value, &running);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_on_a_new_value_begins_after_that_on_the_former_has_ended() {
        let parent = Tasks::new();
        let live = Live::new(Arc::new(1));
        let former = Arc::downgrade(&live.get());
        let seen = Arc::new(Mutex::new(Vec::new()));
        let log = Arc::clone(&seen);
        live.run(&parent, move |value, tasks| {
            log.lock().push((**value, former.strong_count()));
            let held = Arc::clone(value);
            tasks.spawn("hold the value", async move {
                std::future::pending::<()>().await;
                drop(held);
            });
        });
        live.replace(Arc::new(2)).await;
        shutdown::stop(&parent).await;
        live.replace(Arc::new(3)).await;
        assert_eq!(*seen.lock(), [(1, 1), (2, 0)]);
    }
}
