/**
 * A server's background tasks, such as moving replicas, hash checks and cleanup.
 * Start with `task.ts`. A task that waits for more than a minute counts the time with `uptime.ts`.
 *
 * Guarantees: (1) a task runs one step at a time, and a wake-up is followed by a new step unless the current one fails;
 * (2) errors cause exponential backoff; (3) each task's activity, failure count and last error are observable; (4)
 * nothing runs after the tasks are stopped.
 * Never: decides what work is needed, or whether this server should do it.
 * Source: Garage's background workers.
 */
export { FIRST_POLL_MS, UNTIL_WOKEN, type StepDone, type Task } from './task.ts'
export { createTasks, type Tasks, type TaskStatus } from './tasks.ts'
export { processUptime, type Uptime, type UptimeTimers } from './uptime.ts'
export { createStoredUptime } from './stored-uptime.ts'
export type { StoredUptime, TimerChange, UptimeCheckpoint, UptimeLog } from './stored-uptime.ts'
export { revisionOlderThan, sampleRevision } from './revision-ages.ts'
export { openScanProgress } from './scan-progress.ts'
