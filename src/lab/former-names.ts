/** The names that scenarios and checks had up to 0.5.0. Commands, reproducers and result files may still use them. */

/** Current names by former name. */
export const RENAMED_SCENARIOS: ReadonlyMap<string, string> = new Map([
  ['clash', 'dense-faults'],
  ['regroup', 'joint-consensus'],
  ['limit', 'rate-limit'],
  ['lost', 'disk-corruption'],
  ['lying', 'lying-fsync'],
  ['old', 'disk-rollback'],
  ['clocks', 'lease-reads'],
  ['frozen', 'frozen-clock'],
  ['moved', 'address-changes'],
  ['returned', 'returning-servers'],
  ['young', 'bootstrap-crashes'],
  ['holders', 'client-crashes'],
  ['half-cut', 'partial-partition'],
  ['wide', 'sharding'],
  ['copies', 'crdt-replica-changes'],
  ['leaving', 'decommissioning'],
  ['files', 'objects'],
  ['many-files', 'many-objects'],
  ['broken', 'resource-leaks'],
  ['devices', 'offline-clients'],
  ['past', 'outage-history'],
  ['waiting', 'long-lock-wait'],
])

/** Current names by former name. */
export const RENAMED_CHECKS: ReadonlyMap<string, string> = new Map([
  ['blind', 'undetected-loss'],
  ['caller', 'caller-identity'],
  ['copies', 'replicas'],
  ['counted', 'listing'],
  ['cuts', 'splits'],
  ['ends', 'completes'],
  ['figures', 'space-metrics'],
  ['files', 'identity'],
  ['goes', 'replica-removal'],
  ['heirs', 'takeover'],
  ['held', 'resource-leak'],
  ['invented', 'outage-spurious'],
  ['joined', 'overlapping-permissions'],
  ['login', 'token-revocation'],
  ['majority', 'quorum'],
  ['narrow', 'read-write-only'],
  ['newest', 'stale-object'],
  ['outlives', 'durability'],
  ['parts', 'orphaned-blobs'],
  ['past', 'version-history'],
  ['patience', 'failover-latency'],
  ['raft promises', 'raft durability'],
  ['reads-at-once', 'read-latency'],
  ['rights', 'privilege-escalation'],
  ['rule', 'lifecycle'],
  ['set-strange', 'set-phantom'],
  ['shown', 'read-your-writes'],
  ['silent', 'event-history'],
  ['strange-value', 'phantom-value'],
  ['times', 'version-times'],
  ['turn', 'lock-fairness'],
  ['untold', 'outage-unreported'],
  ['waits', 'overload'],
])

/** Translates a scenario's former name, and returns any other name unchanged. */
export const currentScenarioName = (name: string): string => RENAMED_SCENARIOS.get(name) ?? name

/** Translates a check's former name, and returns any other name unchanged. */
export const currentCheckName = (name: string): string => RENAMED_CHECKS.get(name) ?? name

/** A scenario's first name. Random draws and hashes use it, so that renaming a scenario changes no trace. */
export function originalScenarioName(name: string): string {
  for (const [former, current] of RENAMED_SCENARIOS) if (current === name) return former
  return name
}
