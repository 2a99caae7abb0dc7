//! Actions on groups and their members.

use cairn_identity::{Group, Transaction, User};

use super::Result;
use super::entities::{self, Resource, Selector};
use super::pager::Pager;
use super::scope::Scope;

impl Resource for Group {
    const NOUN: &'static str = "Group";
    const SELECTOR: Selector = Selector::Name("GroupName");

    fn step_before_deletion(&self, scope: &Scope<'_>) -> Option<&'static str> {
        let mut users = scope.directory.list::<User>(scope.account(), None);
        let has_members = users.any(|user| user.groups.contains(&self.entity.id));
        entities::step_for_policies(&self.permissions)
            .or(has_members.then_some("remove all users from the group"))
    }
}

pub(super) fn create(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    entities::create::<Group>(scope, transaction, |_| Ok(()))
}

pub(super) fn get(scope: &Scope<'_>) -> Result {
    let group = scope.existing::<Group>()?;
    let mut pager = Pager::new(scope.params)?;
    let members = pager.records(scope.directory, scope.account(), |user: &User| {
        user.groups.contains(&group.entity.id)
    });
    Ok(pager.reply(|xml| {
        xml.open("Group");
        entities::write_details(scope, xml, group);
        xml.close("Group");
        entities::write_summaries(scope, xml, "Users", members);
    }))
}

pub(super) fn add_user(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let group = scope.existing::<Group>()?;
    entities::edit(scope, transaction, |user: &mut User| {
        entities::insert(&mut user.groups, &group.entity.id);
        Ok(())
    })
}

pub(super) fn remove_user(scope: &Scope<'_>, transaction: &mut Transaction<'_>) -> Result {
    let group = scope.existing::<Group>()?;
    entities::edit(scope, transaction, |user: &mut User| {
        user.groups.retain(|id| *id != group.entity.id);
        Ok(())
    })
}

pub(super) fn list_for_user(scope: &Scope<'_>) -> Result {
    let groups = of_user(scope, scope.existing()?);
    let mut pager = Pager::new(scope.params)?;
    let page = pager.items(groups, |group| group.entity.name.to_ascii_lowercase());
    Ok(pager.reply(|xml| entities::write_summaries(scope, xml, "Groups", page)))
}

pub(super) fn of_user<'a>(scope: &Scope<'a>, user: &User) -> impl Iterator<Item = &'a Group> {
    user.groups.iter().filter_map(|id| scope.directory.get(id))
}
