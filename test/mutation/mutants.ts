/** The bugs that tests and scenarios must detect. `skein lab mutants` plants each in a copy of the source. */
import type { Mutant } from '../../src/cli/lab/mutants.ts'
import { ADVICE_MUTANTS } from './mutants/advice.ts'
import { AGEING_MUTANTS } from './mutants/ageing.ts'
import { FLOOR_REVIEW_MUTANTS } from './mutants/floor-review.ts'
import { FLOOR_MUTANTS } from './mutants/floor.ts'
import { FULL_STORE_MUTANTS } from './mutants/full-stores.ts'
import { ARCHIVE_DAMAGE_MUTANTS } from './mutants/archive-damage.ts'
import { ARCHIVE_UPKEEP_MUTANTS } from './mutants/archive-upkeep.ts'
import { ARCHIVE_MUTANTS } from './mutants/archive.ts'
import { APPLICATION_MUTANTS } from './mutants/application.ts'
import { ASSERTION_MUTANTS } from './mutants/assertions.ts'
import { CRDT_MUTANTS } from './mutants/crdt.ts'
import { CLIENT_MUTANTS } from './mutants/client.ts'
import { COST_MUTANTS } from './mutants/cost.ts'
import { DEPLOY_MUTANTS } from './mutants/deploys.ts'
import { EMBEDDED_MUTANTS } from './mutants/embedded.ts'
import { ENGINE_MUTANTS } from './mutants/engine.ts'
import { FAILOVER_MUTANTS } from './mutants/failover.ts'
import { FAILURE_MARGIN_MUTANTS } from './mutants/failure-margin.ts'
import { LEASE_READ_MUTANTS } from './mutants/lease-reads.ts'
import { CRDT_REPLICA_MUTANTS } from './mutants/crdt-replicas.ts'
import { STALE_STATE_MUTANTS } from './mutants/stale-state.ts'
import { SPARSE_LINK_MUTANTS } from './mutants/sparse-links.ts'
import { DATA_SERVER_MUTANTS } from './mutants/data-servers.ts'
import { DEVICE_MUTANTS } from './mutants/devices.ts'
import { OBJECT_VERSION_MUTANTS } from './mutants/object-versions.ts'
import { PUBLIC_ACCESS_MUTANTS } from './mutants/public-access.ts'
import { MIXED_FEATURE_MUTANTS } from './mutants/mixed-features.ts'
import { MIXED_MUTANTS } from './mutants/mixed.ts'
import { MANY_OBJECTS_MUTANTS } from './mutants/objects-many.ts'
import { OBJECT_MUTANTS } from './mutants/objects.ts'
import { MAINTENANCE_MUTANTS } from './mutants/maintenance.ts'
import { OVERSIZED_SNAPSHOT_MUTANTS } from './mutants/oversized-snapshots.ts'
import { PACK_MUTANTS } from './mutants/packs.ts'
import { LOAD_MUTANTS } from './mutants/load.ts'
import { IDENTITY_MUTANTS } from './mutants/identity.ts'
import { LAB_MUTANTS } from './mutants/lab.ts'
import { TRANSPORT_MUTANTS } from './mutants/transport.ts'
import { WAL_MUTANTS } from './mutants/wal.ts'
import { MIGRATION_MUTANTS } from './mutants/migration.ts'
import { NOTARY_MUTANTS } from './mutants/notary.ts'
import { QUEUE_FLOW_MUTANTS } from './mutants/queue-flow.ts'
import { SEGMENT_KIND_MUTANTS } from './mutants/segment-kinds.ts'
import { IMPERFECT_CLIENT_MUTANTS } from './mutants/imperfect-clients.ts'
import { INDEX_MUTANTS } from './mutants/indexes.ts'
import { LIVE_MUTANTS } from './mutants/live.ts'
import { SEARCH_MUTANTS } from './mutants/search.ts'
import { TABLE_MIGRATION_MUTANTS } from './mutants/table-migrations.ts'
import { EDITION_MUTANTS } from './mutants/editions.ts'
import { TABLE_MUTANTS } from './mutants/tables.ts'
import { TOTAL_INDEX_MUTANTS } from './mutants/total-indexes.ts'
import { SHARDED_INDEX_MUTANTS } from './mutants/sharded-indexes.ts'
import { QUERY_MUTANTS } from './mutants/queries.ts'
import { LEFTOVER_MUTANTS } from './mutants/leftovers.ts'
import { JOB_CONTROL_MUTANTS } from './mutants/job-control.ts'
import { CONFLICT_MUTANTS } from './mutants/conflicts.ts'
import { TRANSACT_MUTANTS } from './mutants/transact.ts'
import { MODEL_MUTANTS } from './mutants/models.ts'
import { QUICK_MODEL_MUTANTS } from './mutants/quick-models.ts'
import { EAGER_TAKE_MUTANTS } from './mutants/eager-take.ts'
import { JOB_STATE_MUTANTS } from './mutants/job-state.ts'
import { TIMELINE_MUTANTS } from './mutants/timeline.ts'
import { LOCAL_READ_MUTANTS } from './mutants/local-reads.ts'
import { SUCCESSION_MUTANTS } from './mutants/succession.ts'
import { OWNER_MUTANTS } from './mutants/owner.ts'
import { RECOVERY_MUTANTS } from './mutants/recovery.ts'
import { SAFE_JOB_MUTANTS } from './mutants/safe-jobs.ts'
import { RUN_MUTANTS } from './mutants/runs.ts'
import { LATE_RUN_MUTANTS } from './mutants/late-runs.ts'
import { WORKFLOW_MUTANTS } from './mutants/workflows.ts'
import { STEP_INVARIANT_MUTANTS } from './mutants/step-invariants.ts'
import { WORKER_MUTANTS } from './mutants/worker.ts'
import { QUEUE_MUTANTS } from './mutants/queue.ts'
import { RAFT_MUTANTS } from './mutants/raft.ts'
import { RARE_MUTANTS } from './mutants/rare.ts'
import { REGRESSION_MUTANTS } from './mutants/regressions.ts'
import { REPLICA_MUTANTS } from './mutants/replica.ts'
import { RESTORE_MUTANTS } from './mutants/restore.ts'
import { SAME_DATA_MUTANTS } from './mutants/same-data.ts'
import { ZONE_PLACEMENT_MUTANTS } from './mutants/zone-placement.ts'
import { BULLMQ_MUTANTS } from './mutants/bullmq.ts'
import { SCHEDULE_MUTANTS } from './mutants/schedules.ts'
import { SITE_MUTANTS } from './mutants/sites.ts'
import { MISTAKE_MUTANTS } from './mutants/mistakes.ts'
import { BUCKET_CLIENT_MUTANTS } from './mutants/bucket-client.ts'
import { CHURN_MUTANTS } from './mutants/churn.ts'
import { SCALING_MUTANTS } from './mutants/scaling.ts'
import { SPACES_MUTANTS } from './mutants/spaces.ts'
import { CAPACITY_MUTANTS } from './mutants/capacity.ts'
import { STORE_MUTANTS } from './mutants/store.ts'
import { UNDO_MUTANTS } from './mutants/undo.ts'
import { USERS_MUTANTS } from './mutants/users.ts'
import { CRDT_READ_MUTANTS } from './mutants/crdt-reads.ts'
import { SHARDING_MUTANTS } from './mutants/sharding.ts'

export const MUTANTS: readonly Mutant[] = [
  ...INDEX_MUTANTS,
  ...LEFTOVER_MUTANTS,
  ...LIVE_MUTANTS,
  ...TOTAL_INDEX_MUTANTS,
  ...TABLE_MUTANTS,
  ...TABLE_MIGRATION_MUTANTS,
  ...SHARDED_INDEX_MUTANTS,
  ...SEARCH_MUTANTS,
  ...EDITION_MUTANTS,
  ...QUERY_MUTANTS,
  ...RAFT_MUTANTS,
  ...LEASE_READ_MUTANTS,
  ...FAILOVER_MUTANTS,
  ...CAPACITY_MUTANTS,
  ...WAL_MUTANTS,
  ...ENGINE_MUTANTS,
  ...COST_MUTANTS,
  ...DEPLOY_MUTANTS,
  ...EMBEDDED_MUTANTS,
  ...ASSERTION_MUTANTS,
  ...REGRESSION_MUTANTS,
  ...ADVICE_MUTANTS,
  ...REPLICA_MUTANTS,
  ...RARE_MUTANTS,
  ...STORE_MUTANTS,
  ...QUEUE_MUTANTS,
  ...WORKER_MUTANTS,
  ...TRANSACT_MUTANTS,
  ...MODEL_MUTANTS,
  ...QUICK_MODEL_MUTANTS,
  ...CONFLICT_MUTANTS,
  ...JOB_CONTROL_MUTANTS,
  ...JOB_STATE_MUTANTS,
  ...TIMELINE_MUTANTS,
  ...EAGER_TAKE_MUTANTS,
  ...RUN_MUTANTS,
  ...OWNER_MUTANTS,
  ...SUCCESSION_MUTANTS,
  ...LOCAL_READ_MUTANTS,
  ...RECOVERY_MUTANTS,
  ...WORKFLOW_MUTANTS,
  ...SAFE_JOB_MUTANTS,
  ...LATE_RUN_MUTANTS,
  ...STEP_INVARIANT_MUTANTS,
  ...QUEUE_FLOW_MUTANTS,
  ...SEGMENT_KIND_MUTANTS,
  ...SCHEDULE_MUTANTS,
  ...BULLMQ_MUTANTS,
  ...ZONE_PLACEMENT_MUTANTS,
  ...UNDO_MUTANTS,
  ...TRANSPORT_MUTANTS,
  ...CLIENT_MUTANTS,
  ...SPACES_MUTANTS,
  ...FAILURE_MARGIN_MUTANTS,
  ...DATA_SERVER_MUTANTS,
  ...SPARSE_LINK_MUTANTS,
  ...STALE_STATE_MUTANTS,
  ...SCALING_MUTANTS,
  ...CHURN_MUTANTS,
  ...SHARDING_MUTANTS,
  ...IMPERFECT_CLIENT_MUTANTS,
  ...LOAD_MUTANTS,
  ...CRDT_MUTANTS,
  ...CRDT_REPLICA_MUTANTS,
  ...DEVICE_MUTANTS,
  ...APPLICATION_MUTANTS,
  ...CRDT_READ_MUTANTS,
  ...IDENTITY_MUTANTS,
  ...LAB_MUTANTS,
  ...USERS_MUTANTS,
  ...OBJECT_MUTANTS,
  ...MANY_OBJECTS_MUTANTS,
  ...PACK_MUTANTS,
  ...MAINTENANCE_MUTANTS,
  ...AGEING_MUTANTS,
  ...FLOOR_MUTANTS,
  ...FLOOR_REVIEW_MUTANTS,
  ...FULL_STORE_MUTANTS,
  ...ARCHIVE_MUTANTS,
  ...ARCHIVE_UPKEEP_MUTANTS,
  ...ARCHIVE_DAMAGE_MUTANTS,
  ...OVERSIZED_SNAPSHOT_MUTANTS,
  ...OBJECT_VERSION_MUTANTS,
  ...PUBLIC_ACCESS_MUTANTS,
  ...BUCKET_CLIENT_MUTANTS,
  ...MIGRATION_MUTANTS,
  ...MIXED_MUTANTS,
  ...MIXED_FEATURE_MUTANTS,
  ...NOTARY_MUTANTS,
  ...RESTORE_MUTANTS,
  ...SAME_DATA_MUTANTS,
  ...SITE_MUTANTS,
  ...MISTAKE_MUTANTS,
]
