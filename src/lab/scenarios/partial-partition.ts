/**
 * Partial partition scenario: two servers cannot reach each other, but all others reach both. The leader keeps its
 * quorum, so a client that knows all servers must see no errors and no long waits.
 */
import { SkeinError } from '../../platform/base/index.ts'
import { type Client, connectClient } from '../../client/index.ts'
import { drawsOf } from '../sim/keyed-random.ts'
import type { Fault } from '../faults/fault.ts'
import { checkPatience, problemsOf, type Wait } from '../checkers/index.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { scenarioFrom, type ScenarioTemplate } from './scenario-template.ts'

const SIZES = [3, 3, 5] as const
const SHAPE = { clients: 4, durationMs: 10_000 } as const
const FIRST_PARTITION_MS = 1_500
/** Partition length: enough to expose a call that blocks until it heals. Connections hang without a reset. */
const PARTITION_MS = 2_700
const PAUSE_MS = 100
/** Fraction of calls from new clients, which do not know the leader yet. */
const FRESH = 0.5

type State = { readonly stage: Stage; readonly waits: Wait[] }

const CALLS: Readonly<Record<string, (client: Client, id: string) => Promise<unknown>>> = {
  'a put': (client, id) => client.put('key', id),
  'a read': (client) => client.get('key'),
  'a deletion': (client) => client.delete('key'),
  'a new lease': (client) => client.grantLease(5, { keepAlive: false }),
  'a free lock': (client, id) => client.lock(`lock of ${id}`),
}
const NAMES = Object.keys(CALLS)

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'partial-partition',
  summary: 'a partial partition between two servers: no client that knows all endpoints waits for long',
  begin: (stage) => ({ stage, waits: [] }),
  async act({ client: steady, id, integer, fraction }, { stage, waits }) {
    const { simulation, cluster } = stage
    const { world } = simulation.process(id.replace(/-\d+$/, ''))
    const client = fraction(1) < FRESH ? connectClient(world, { endpoints: cluster.endpoints }) : steady
    const what = NAMES[integer(0, NAMES.length)] as string
    const [fromMs, leader, elections] = [simulation.nowMs, cluster.leader(), cluster.elections]
    const note = (refusal?: string): void => {
      const untilMs = simulation.nowMs
      // Ignore calls that overlap the liveness check's faults after the workload.
      if (untilMs > stage.workloadEndMs) return
      const isLed = leader !== undefined && cluster.leader() === leader && cluster.elections === elections
      waits.push({ client: id, what, fromMs, untilMs, isLed, ...(refusal !== undefined && { refusal }) })
    }
    try {
      await CALLS[what]?.(client, id)
      note()
    } catch (error) {
      note(error instanceof SkeinError ? error.code : String(error))
      throw error
    } finally {
      if (client !== steady) client.close()
    }
  },
  async settle(client) {
    await client.put('key', 'settled')
  },
  check: ({ waits }) => problemsOf(checkPatience(waits)),
  tally: ({ waits }) => ({ led: waits.filter(({ isLed }) => isLed).length }),
}

export const PARTIAL_PARTITION: Scenario = {
  ...scenarioFrom(TEMPLATE),
  draw(seed, changes) {
    const workload = { ...SHAPE, servers: SIZES[seed % SIZES.length] as number, ...changes }
    const draws = drawsOf(seed, 'half-cut', 'pairs')
    const { servers, durationMs } = workload
    const plan: Fault[] = []
    for (
      let atMs = FIRST_PARTITION_MS, item = 0;
      atMs + PARTITION_MS <= durationMs;
      atMs += PARTITION_MS + PAUSE_MS, item += 2
    ) {
      const other = draws.integer(item, servers)
      // Usually make the leader one of the partitioned pair, because that leaves the other server unable to serve
      // requests.
      const one = draws.fraction(item + 1) < 0.8 ? 'leader' : (other + 1) % servers
      plan.push({
        kind: 'cut-pair',
        atMs,
        untilMs: atMs + PARTITION_MS,
        params: { one, other, direction: 'both', mode: 'hold' },
      })
    }
    return { seed, plan, workload }
  },
}
