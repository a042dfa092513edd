/**
 * The server's half of job queues: an index that follows the queue's keys, and the operations that read it at apply time.
 * The keys belong to clients (client/queue/key-layout.ts).
 *
 * Start with `queue-ops.ts` (the operations), then `dequeue.ts` (`take`) and `queue-index.ts` (the order of jobs).
 * `segments.ts` and `held-batches.ts` have the packed jobs, and `auto-packing.ts` decides when there are any.
 * `take-plan.ts` has groups and limits.
 *
 * Guarantees: (1) the index is a function of the newest versions of the keys, so rollbacks, snapshots and backups need
 * nothing of their own; (2) the work of a `take` is bounded; (3) old log entries replay unchanged, because new behaviour
 * comes with a new log command. Never: trusts a value that a client may have written.
 */
export { countLostAttempt } from './dequeue.ts'
export { queuesToControl } from './flow-ops.ts'
export { unpackBatchesOf } from './held-batches.ts'
export type { IndexedQueue } from './indexed-queue.ts'
export { type JobOutcomes, jobOutcomesIn } from './job-outcomes.ts'
export { QueueIndex } from './queue-index.ts'
export { countDeadJobs, countWorkers, type QueueMetrics, readQueueMetrics } from './queue-metrics.ts'
export { etcdQueueOps, queueOps, queueToIndex, stepAfterDeniedTake, unpackingStep } from './queue-ops.ts'
export { planTake, type TakePlan } from './take-plan.ts'
export { unpackingChanges } from './unpacked-export.ts'
export { dropQueue, findFinishedQueues } from './finished-queues.ts'
export { checkQueuePut } from './foreign-keys.ts'
