/** The first names of renamed scenarios. Random draws and hashes use them, so that a renaming changes no trace. */

const ORIGINAL_NAMES: ReadonlyMap<string, string> = new Map([
  ['dense-faults', 'clash'],
  ['joint-consensus', 'regroup'],
  ['rate-limit', 'limit'],
  ['disk-corruption', 'lost'],
  ['lying-fsync', 'lying'],
  ['disk-rollback', 'old'],
  ['lease-reads', 'clocks'],
  ['frozen-clock', 'frozen'],
  ['address-changes', 'moved'],
  ['returning-servers', 'returned'],
  ['bootstrap-crashes', 'young'],
  ['client-crashes', 'holders'],
  ['partial-partition', 'half-cut'],
  ['sharding', 'wide'],
  ['crdt-replica-changes', 'copies'],
  ['decommissioning', 'leaving'],
  ['objects', 'files'],
  ['many-objects', 'many-files'],
  ['resource-leaks', 'broken'],
  ['offline-clients', 'devices'],
  ['outage-history', 'past'],
  ['long-lock-wait', 'waiting'],
])

export const originalScenarioName = (name: string): string => ORIGINAL_NAMES.get(name) ?? name
