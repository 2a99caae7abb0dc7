//! Requests that the certificate of each role permits. Without TLS, callers are not restricted, because they
//! could claim any role.

use cairn_rpc::identity::Role;
use cairn_rpc::tls::Holder;
use cairn_types::cluster::Topology;
use cairn_types::id::NodeId;
use cairn_types::namespace::data::LifecycleMutation;
use cairn_types::namespace::{
    DataMutation, MaintenanceMutation, Mutation, Query, RootMutation, RootQuery,
};
use tonic::Status;

/// Checks that a caller may run a query. Storage nodes may read only the cluster's constants, its topology
/// and the work records.
pub(super) fn check_query(holder: &Holder, query: &Query) -> Result<(), Status> {
    let is_about_cluster = matches!(
        query,
        Query::Root(
            RootQuery::Topology { .. }
                | RootQuery::TopologyPage { .. }
                | RootQuery::TopologyChanges { .. }
                | RootQuery::Cluster
                | RootQuery::WorkRecords { .. }
        )
    );
    if is_about_cluster {
        return Ok(());
    }
    check_role(holder, SERVING_ROLES, "read buckets, objects or users")
}

/// Roles that serve requests of clients or operators.
pub(super) const SERVING_ROLES: &[Role] = &[Role::Gateway, Role::Meta];

/// Checks that a caller has one of `roles`. `action` follows "may not" in the error.
pub(super) fn check_role(holder: &Holder, roles: &[Role], action: &str) -> Result<(), Status> {
    if roles.contains(&holder.role()) {
        Ok(())
    } else {
        Err(holder.deny(action))
    }
}

/// Checks that a caller may propose a mutation. `topology` is called only for registrations, and returns
/// `None` before genesis.
pub(super) async fn check_mutation<F: Future<Output = Result<Option<Topology>, Status>>>(
    holder: &Holder,
    mutation: &Mutation,
    topology: impl FnOnce() -> F,
) -> Result<(), Status> {
    let (role, node, name, disks) = match mutation {
        Mutation::Root(RootMutation::RegisterStorage { node, disks }) => {
            (Role::Storage, node.id, &node.name, disks.as_slice())
        }
        Mutation::Root(RootMutation::RegisterMeta { node }) => {
            (Role::Meta, node.id, &node.name, [].as_slice())
        }
        Mutation::Root(
            RootMutation::Genesis { .. }
            | RootMutation::ActivateApplyVersion { .. }
            | RootMutation::Maintenance(MaintenanceMutation::OpenDataGroups { .. }),
        )
        | Mutation::Data(DataMutation::Lifecycle(
            LifecycleMutation::Decide { .. }
            | LifecycleMutation::ContinueScan { .. }
            | LifecycleMutation::RestoreBody { .. }
            | LifecycleMutation::ReserveCopy(_)
            | LifecycleMutation::FreeCopies(_)
            | LifecycleMutation::ForgetCopies(_),
        )) => return check_role(holder, &[Role::Meta], "do the work of a metadata node"),
        _ => return check_role(holder, SERVING_ROLES, "change the metadata"),
    };
    holder.require(role, name)?;
    let Some(topology) = topology().await? else {
        return Ok(());
    };
    // A registration overwrites the rows of its node and its disks, which must not be those of others.
    let taken = topology.disks.iter();
    let taken = taken.filter(|known| disks.iter().any(|disk| disk.id == known.id));
    let mut affected = taken.map(|disk| disk.node).chain([node]);
    affected.try_for_each(|node| check_owner(holder, &topology, node))
}

/// Checks that a node is not registered under a role or a name that the certificate does not cover.
fn check_owner(holder: &Holder, topology: &Topology, node: NodeId) -> Result<(), Status> {
    if let Some(known) = topology.nodes.iter().find(|known| known.id == node) {
        holder.require(Role::Storage, &known.name)?;
    }
    if let Some(known) = topology.meta_nodes.iter().find(|known| known.id == node) {
        holder.require(Role::Meta, &known.name)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use cairn_types::cluster::{Disk, Location, StorageNode};
    use cairn_types::id::{BucketId, ClusterId, DiskId, Epoch, PoolId};
    use cairn_types::namespace::identity::{IdentityTransaction, IdentityVersion};
    use cairn_types::namespace::{Control, DataQuery, MaintenanceMutation};

    use super::*;

    fn holder(role: Role, node: &str) -> Holder {
        Holder::new("test", role, node).unwrap()
    }

    fn node(id: u64, name: &str) -> StorageNode {
        StorageNode {
            id: NodeId::new(id),
            name: name.to_owned(),
            address: String::new(),
            admin_address: String::new(),
            incarnation: 1,
            location: Location::default(),
        }
    }

    fn disk(id: u16, node: u64) -> Disk {
        Disk {
            id: DiskId::new(id.into()),
            node: NodeId::new(node),
            capacity_bytes: 1,
            class: String::new(),
            site: None,
        }
    }

    /// Whether a mutation is permitted in a cluster with the storage node 1, named `one`, and its disk 1.
    async fn permits(holder: &Holder, mutation: RootMutation) -> bool {
        let topology = Topology {
            cluster: ClusterId::new(1),
            epoch: Epoch::new(1),
            data_groups: Vec::new(),
            nodes: vec![node(1, "one")],
            disks: vec![disk(1, 1)],
            pools: Vec::new(),
            placement_groups: Vec::new(),
            meta_nodes: Vec::new(),
            write_pool: PoolId::new(0),
            maintenance: cairn_types::cluster::Maintenance::default(),
            storage_classes: std::collections::BTreeMap::new(),
        };
        let mutation = Mutation::Root(mutation);
        let topology = || async { Ok(Some(topology)) };
        check_mutation(holder, &mutation, topology).await.is_ok()
    }

    #[tokio::test]
    async fn node_registers_only_itself_and_its_own_disks() {
        for (role, certificate, id, name, disk_id, is_permitted) in [
            (Role::Storage, "one", 1, "one", 1, true),
            (Role::Storage, "two", 2, "two", 2, true),
            (Role::Storage, "t*", 2, "two", 2, true),
            (Role::Storage, "two", 2, "three", 2, false),
            (Role::Storage, "two", 1, "two", 2, false),
            (Role::Storage, "two", 2, "two", 1, false),
            (Role::Gateway, "two", 2, "two", 2, false),
            (Role::Meta, "two", 2, "two", 2, false),
        ] {
            let node = node(id, name);
            let disks = vec![disk(disk_id, id)];
            let holder = holder(role, certificate);
            let mutation = RootMutation::RegisterStorage { node, disks };
            let case = format!("{holder}: {mutation:?}");
            assert_eq!(permits(&holder, mutation).await, is_permitted, "{case}");
        }
    }

    #[tokio::test]
    async fn each_role_gets_only_what_it_needs() {
        let node = NodeId::new(1);
        let topology = Query::Root(RootQuery::Topology {
            known: Epoch::new(0),
        });
        let users = Query::Root(RootQuery::Identities {
            known: Epoch::new(0),
            after: None,
            limit: 1,
        });
        let records = Query::Root(RootQuery::IdentityChanges {
            after: IdentityVersion::default(),
        });
        let keys = Query::Root(RootQuery::ClusterKeys {
            from: String::new(),
            limit: 1,
        });
        for (role, serves, is_meta) in [
            (Role::Storage, false, false),
            (Role::Gateway, true, false),
            (Role::Meta, true, true),
        ] {
            let holder = holder(role, "*");
            assert!(check_query(&holder, &topology).is_ok());
            let prefix = String::new();
            assert!(check_query(&holder, &Query::Root(RootQuery::WorkRecords { prefix })).is_ok());
            let pause = MaintenanceMutation::SetControl(Control::RepairPaused(true));
            let pause = RootMutation::Maintenance(pause);
            assert_eq!(permits(&holder, pause).await, serves, "{holder}");
            for query in [&users, &records, &keys, &Query::Data(DataQuery::Status)] {
                assert_eq!(check_query(&holder, query).is_ok(), serves, "{holder}");
            }
            let commit = RootMutation::Identity(IdentityTransaction::default());
            assert_eq!(permits(&holder, commit).await, serves, "{holder}");
            let retire = RootMutation::RetireMeta { node };
            assert_eq!(permits(&holder, retire).await, serves, "{holder}");
            let activate = RootMutation::ActivateApplyVersion { version: 1 };
            assert_eq!(permits(&holder, activate).await, is_meta, "{holder}");
            let bucket = BucketId::new(1);
            let decisions = Vec::new();
            for (change, is_permitted) in [
                (LifecycleMutation::StartScan { bucket }, serves),
                (LifecycleMutation::Decide { bucket, decisions }, is_meta),
            ] {
                let change = Mutation::Data(DataMutation::Lifecycle(change));
                let checked = check_mutation(&holder, &change, || async { Ok(None) }).await;
                assert_eq!(checked.is_ok(), is_permitted, "{holder}: {change:?}");
            }
        }
    }
}
