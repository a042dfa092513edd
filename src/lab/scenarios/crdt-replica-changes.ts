/**
 * Scenario for adding and removing replicas of an available space: first under random faults, then in the scripted
 * moves of `crdt-replica-moves.ts`.
 */
import type { Client } from '../../client/index.ts'
import type { Stage } from '../run-case.ts'
import type { Scenario } from '../scenario.ts'
import { createLedger, type Ledger } from './crdt-history.ts'
import { createCrdtWorkload, type CrdtWorkload } from './crdt-operations.ts'
import { checkReplicaMoves } from './crdt-replica-moves.ts'
import { hasCode } from './mixed/retry.ts'
import { scenarioFrom, type ScenarioTemplate, type OperationContext } from './scenario-template.ts'
import { createSpaceWithRetries, drawWithSpaces } from './space-plan.ts'

const SERVERS = 5
const DURATION_MS = 5_000
const RETRY_MS = 1_000
const SPACE = 'carts'
const REPLICATION_FACTOR = 3
/** Fraction of operations that move replicas or change the replication factor. */
const CHANGES = 0.08
/** Downtime after which a server's replicas are re-created elsewhere. */
const REPLACE_AFTER_MS = 1_500

type State = {
  readonly stage: Stage
  readonly ledger: Ledger
  readonly visits: CrdtWorkload
  readonly problems: string[]
}

const TEMPLATE: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'crdt-replica-changes',
  summary: 'replicas of an available space are added and removed under writes: nothing is lost, and new ones catch up',
  server: {
    replaceAfterMs: REPLACE_AFTER_MS,
    // Short logs force new replicas to use a full-state transfer.
    tuning: { keepEntries: 4, checkpointBytes: 8_192, checkpointDelayMs: 300, segmentBytes: 65_536 },
  },
  begin(stage) {
    const ledger = createLedger(stage)
    return { stage, ledger, visits: createCrdtWorkload(stage, ledger, [SPACE]), problems: [] }
  },
  prepare: async (client, _state, sleep) =>
    createSpaceWithRetries(client, SPACE, { kind: 'available', replicas: REPLICATION_FACTOR }, sleep),
  act: async (turn, { visits }) => (turn.fraction(20) < CHANGES ? changeReplicas(turn) : visits.act(turn)),
  async settle(client, { stage, ledger, problems }) {
    // A move that is still under way may change the space's record first.
    const resize = async (): Promise<unknown> =>
      client.spaces.resize(SPACE, REPLICATION_FACTOR).catch(async (error: unknown) => {
        if (!hasCode(error, 'config-change-refused')) throw error
        return stage.simulation.sleep(RETRY_MS).then(resize)
      })
    await resize()
    problems.push(...(await checkReplicaMoves({ stage, ledger, spaces: [SPACE], client, doMove: true })))
    ledger.close()
  },
  check: ({ ledger, problems }) => [...problems, ...ledger.problems()],
}

/** Moves a replica to a server without one, or changes the replication factor. */
async function changeReplicas({ client, fraction, integer }: OperationContext): Promise<void> {
  if (fraction(21) < 0.3) return void (await client.spaces.resize(SPACE, 1 + integer(22, REPLICATION_FACTOR + 1)))
  const route = await routeIn(client, (count) => integer(23, count))
  if (route !== undefined) await client.spaces.move(SPACE, route.from, route.to)
}

async function routeIn(
  client: Client,
  choose: (count: number) => number,
): Promise<{ readonly from: bigint; readonly to: bigint } | undefined> {
  const [home, ...spaces] = await client.spaces.list()
  const replicas = spaces.find(({ name }) => name === SPACE)?.replicas ?? []
  const others =
    home?.replicas.filter(({ memberId }) => replicas.every((replica) => replica.memberId !== memberId)) ?? []
  const [from, to] = [replicas[choose(replicas.length)], others[choose(others.length)]]
  return from && to && { from: from.memberId, to: to.memberId }
}

const drawn = scenarioFrom(TEMPLATE)

export const CRDT_REPLICA_CHANGES: Scenario = {
  ...drawn,
  draw: (seed, changes) =>
    drawWithSpaces(drawn, seed, { servers: SERVERS, durationMs: DURATION_MS, planet: 'lan', ...changes }),
}
