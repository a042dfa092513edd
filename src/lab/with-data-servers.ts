/** Gives a share of a scenario's seeds three home servers and four data servers, so that its checkers cover both. */
import type { Scenario } from './scenario.ts'
import { withQuietStart } from './scenarios/space-plan.ts'

const SERVERS = { servers: 7, dataServers: 4 } as const
/** Lower seeds, which tests and mutants name, have home servers only. */
const FIRST_SEED = 100_000
/** Fault-free time in which the cluster reaches its feature level and the data servers begin to join. */
const JOINING_MS = 1_000

const NAMES: ReadonlySet<string> = new Set([
  'kv',
  'members',
  'watch',
  'lease',
  'users',
  'spaces',
  'sharding',
  'cross-shard',
  'available',
  'crdt-replica-changes',
  'decommissioning',
  'objects',
  'offline-clients',
])

export function withDataServers(scenario: Scenario): Scenario {
  if (!NAMES.has(scenario.name)) return scenario
  return {
    ...scenario,
    draw(seed, changes = {}) {
      const given = scenario.draw(seed, changes)
      const isDrawn = seed >= FIRST_SEED && seed % 5 === 2 && changes.servers === undefined
      // On other topologies, joining would take most of the run.
      if (!isDrawn || (given.workload.planet ?? 'lan') !== 'lan') return given
      return withQuietStart(scenario.draw(seed, { ...changes, ...SERVERS }), JOINING_MS)
    },
  }
}
