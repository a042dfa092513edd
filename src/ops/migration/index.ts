/**
 * Imports jobs from BullMQ and values from Redis, and exports keys to PostgreSQL.
 * Start with `types.ts`, the interfaces to the other stores, and then one of `import-bullmq.ts`, `import-redis.ts` and
 * `export-postgresql.ts`.
 *
 * Guarantees: (1) what is transferred is equal, and what cannot be is reported by name; (2) a run can be killed at any
 * point and repeated, without losing or duplicating anything; (3) a dry run makes the real run's decisions, and
 * changes neither store; (4) memory does not grow with the size of the values that are transferred.
 * Never: overwrites a key or a job in Skein; loads a driver.
 */
export { exportPostgresql } from './export-postgresql.ts'
export { importBullmq } from './import-bullmq.ts'
export { importRedis } from './import-redis.ts'
export { REDIS_ENCODINGS } from './redis-value.ts'
export type { MigrationClock, RedisConnection, RedisReply, Reporter, SqlConnection } from './types.ts'
export { RemoteError } from './types.ts'
export { adviseSchedule, adviseUpsert } from './bullmq-scheduler.ts'
