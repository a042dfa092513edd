/**
 * client/bullmq: BullMQ's back-end interface, translated to Skein's queues. A BullMQ job is one native job, whose value
 * is BullMQ's record. Servers only count and list some of its keys (`storage/mvcc/queue/bullmq-index.ts`).
 *
 * Start with `keys.ts` (the layout), `transaction.ts` (how a call commits), then `backend.ts` (the calls). A quick
 * job takes a shorter path: `start-marks.ts` and `group-commit.ts`.
 * Guarantees: (1) a call resolves after its commit; (2) a job changes its state in one transaction, with its events, its
 * deduplication id and its parent; (3) only the holder of a job's lock and claim finishes an attempt, so no job completes
 * twice; (4) a bulk or a flow is added entirely or not at all; (5) what is not supported throws `unimplemented`;
 * (6) a queue drains in a full store (`full-store.ts`); (7) calls wait out an outage (`outages.ts`), and those on one
 * job keep their order (`call-order.ts`).
 * Never: imports more than types from BullMQ; lets the native limit of attempts dead-letter a job.
 * Source: BullMQ 6's `IQueueBackend`, and the observed behaviour of its Redis back end.
 */
export { openBackend, type SkeinBackend } from './backend.ts'
export { ImportTarget, type ImportedJob } from './import.ts'
export { poolClients } from './client-pool.ts'
export { isSkeinConnection, type BackendRole, type SkeinConnection } from './connection.ts'
export { createMergeCheck } from './redis-databases.ts'
