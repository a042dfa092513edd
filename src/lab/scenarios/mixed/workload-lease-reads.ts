/**
 * Lease reads (`trustClocks`) in the shared space. Registers must stay linearizable, and no server may return an older
 * revision than one that was acknowledged.
 */
import { type Client, codecs, connectClient } from '../../../client/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { Stage } from '../../run-case.ts'
import { checkRecord, createRecord, type Record } from '../history-recorder.ts'
import { type Registers, useRegister } from '../register.ts'
import { type OperationContext, type ScenarioTemplate, startTemplate } from '../scenario-template.ts'
import { eventually } from './retry.ts'
import type { MixedWorkload } from './workload.ts'

const NAME = 'lease-reads'
const BY_LEASE = { trustClocks: true } as const
const OPERATIONS_PER_REGISTER = 10
const EVERY_SERVER_CHANCE = 0.3
/** Short, because the workload waits for the partitioned servers too. */
const TIMEOUT_MS = 200

type State = {
  readonly stage: Stage
  readonly record: Record
  /** A client for each address. Other clients soon leave a deposed leader, which is where a read would be stale. */
  readonly readers: Map<string, Client>
  readonly problems: string[]
}

export const LEASE_READS: MixedWorkload = {
  name: NAME,
  // They stop or advance a monotonic clock. Drift stays within the bound.
  withoutFaults: ['clock-leap', 'clock-freeze', 'unaware-leader', 'rivals'],
  start: (stage, { clients, probes }) =>
    startTemplate(
      templateOf(() => probes.get('read-by-clock') ?? 0),
      stage,
      clients,
      NAME,
    ),
}

/** `served` counts the reads that a leader has served under its lease. Clients cannot tell them from the others. */
const templateOf = (served: () => number): ScenarioTemplate<State, readonly [stage: Stage]> => ({
  name: NAME,
  summary: 'lease reads at any server are linearizable',
  begin: (stage) => ({ stage, record: createRecord(), readers: new Map(), problems: [] }),
  act: async (turn, state) =>
    turn.fraction(3) < EVERY_SERVER_CHANCE ? readAtEveryServer(turn.client, state) : useLeasedRegister(turn, state),
  async settle(client, state) {
    const { stage, readers, problems } = state
    const before = served()
    const isServed = async (): Promise<boolean> => readAtEveryServer(client, state).then(() => served() > before)
    if (!(await eventually(stage, isServed)))
      problems.push('coverage: no leader serves a read under its lease, even without faults')
    for (const reader of readers.values()) reader.close()
  },
  check: ({ record, problems }) => [...checkRecord('linearizable', record, 'cas-register'), ...problems],
  tally: () => ({ served: served() }),
})

async function useLeasedRegister(turn: OperationContext, { record }: State): Promise<void> {
  const view = turn.client.with({ codec: codecs.json<number>() })
  const registers: Registers = { ...view, get: async (key) => view.get(key, BY_LEASE) }
  return useRegister(turn, registers, `${NAME}/${Math.floor(turn.number / OPERATIONS_PER_REGISTER)}`, record)
}

async function readAtEveryServer(client: Client, { stage, readers, problems }: State): Promise<void> {
  const { world } = stage.simulation.process('lease-reader')
  const { revision: seen } = await client.put(NAME, '')
  const reads = stage.cluster.servers.map(async ({ name, address, up }) => {
    if (!up) return
    const reader =
      readers.get(address) ??
      connectClient(world, { ...stage.access, endpoints: [address], dialLeaders: false, timeoutMs: TIMEOUT_MS })
    readers.set(address, reader)
    try {
      const revision = (await reader.range({ key: NAME }, BY_LEASE)).header?.revision ?? 0
      if (revision < seen)
        problems.push(
          `linearizable: a lease read at ${name} returns revision ${revision} after ${seen} was acknowledged`,
        )
    } catch (error) {
      if (!(error instanceof SkeinError)) throw error
    }
  })
  await Promise.all(reads)
}
