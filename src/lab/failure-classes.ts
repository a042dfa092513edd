/** Classifies failed runs, so that a campaign does not weigh a misdated outage like a lost write. */
import { checkOf } from './problems.ts'

/** Something forbidden happened, something required did not happen in time, or the servers misreported their state. */
export type FailureClass = 'safety' | 'liveness' | 'reporting'

const LIVENESS: ReadonlySet<string> = new Set([
  // The run, and its clients.
  'alive',
  'answers',
  'becomes-ready',
  'completes',
  'coverage',
  'hangs',
  'queue-unreached',
  'set-up',
  'terminates',
  'unsent',
  'writable',
  // Elections and latency.
  'elects',
  'failover-latency',
  'leader',
  'livelock',
  'overload',
  'read-latency',
  'steps-down',
  'undisturbed',
  // Repair and rebalancing.
  'addresses',
  'catches-up',
  'compacts',
  'leader-zone',
  'members-converge',
  'moves',
  'repairs',
  'replica-removal',
  'scaling',
  'tombstones',
  // Locks, queues and rate limits.
  'job-late',
  'job-stuck',
  'limit-under',
  'lock-wait',
  'queue-starved',
  'step-orphan',
  'step-stalled',
  'takeover',
  'worker-stalled',
  'worker-unreached',
])

/** Not `doctor-blames`: following that advice destroys data. */
const REPORTING: ReadonlySet<string> = new Set([
  'doctor-advice',
  'doctor-healthy',
  'event-history',
  'names-remedy',
  'outage-spurious',
  'outage-unreported',
  'reports',
  'space-metrics',
])

/** The gravest class among a failed run's problems. A check that is not listed above counts as safety. */
export function failureClassOf(problems: readonly string[]): FailureClass {
  const graver = problems.map(checkOf).filter((check) => !REPORTING.has(check))
  if (graver.length === 0) return 'reporting'
  return graver.every((check) => LIVENESS.has(check)) ? 'liveness' : 'safety'
}
