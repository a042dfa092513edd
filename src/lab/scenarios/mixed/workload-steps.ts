/** The workload of durable steps. Its queues may be undone, and its runs also finish in the spaces that are restored. */
import { connectClient, type Client } from '../../../client/index.ts'
import { startTemplate } from '../scenario-template.ts'
import { PREFIX } from '../steps/application.ts'
import type { UndoneRange } from '../steps/checker.ts'
import { finishOrders, STEPS, workersOf, type StepsState } from '../steps/scenario.ts'
import type { MixedWorkload, UndoWindow } from './workload.ts'

/** The space that the operator `restore` fills from a workload's backup. */
const RESTORED = 'restored-3'
const DECOYS = 8
const TIMEOUT_MS = 30_000

export const RUNS: MixedWorkload = {
  name: STEPS.name,
  start(stage, { clients, mix }) {
    const { state, ...hooks } = startTemplate({ ...STEPS, prepare: writeDecoys }, stage, clients, STEPS.name)
    let restored = 0
    return {
      ...hooks,
      observers: workersOf(state),
      revertible: { prefix: PREFIX, mark: () => beginUndo(state) },
      async settle(members) {
        await hooks.settle?.(members)
        // A backup may have been taken in the middle of an undo.
        if (mix.operators.includes('restore') && state.undos.length === 0) restored = await finishRestored(state)
      },
      check: () => ({ ...hooks.check(), tally: { ...state.tally, restored, undos: state.undos.length } }),
    }
  },
}

/** The live writer beside a restore overwrites the space's last keys, which must not be those of a run. */
async function writeDecoys(client: Client): Promise<void> {
  const decoys = client.with({ prefix: 'flows~decoys/' })
  await client.writeMany(Array.from({ length: DECOYS }, (_, i) => decoys.op.put(String(i), i)))
}

function beginUndo({ undos }: StepsState): UndoWindow {
  const undo: UndoneRange = { revision: 0, untilRevision: Infinity, isDone: false }
  undos.push(undo)
  return {
    from: async (_space, revision) => void (undo.revision = revision),
    until: (untilRevision) => void (undo.untilRevision = untilRevision),
    done: () => void (undo.isDone = true),
  }
}

/** Resolves with the number of runs that the backup has caught in their middle. */
async function finishRestored({ stage, orders, problems }: StepsState): Promise<number> {
  const { simulation, cluster } = stage
  const options = { ...cluster.access, endpoints: cluster.endpoints, timeoutMs: TIMEOUT_MS }
  const root = connectClient(simulation.process('settle').world, options)
  try {
    if (!(await root.spaces.list()).some(({ name, kind }) => name === RESTORED && kind === 'strong')) return 0
    const space = root.space(RESTORED)
    const { count } = await space.range({ prefix: `${PREFIX}orders/workflows/`, countOnly: true })
    if (count === 0) return 0
    // The backup may have been taken in the middle of a cancellation.
    const state = { ...STEPS.begin(stage), mayLeaveResults: true }
    for (const [id, { plan }] of orders) state.orders.set(id, { plan, isAcknowledged: false })
    await finishOrders(space, state)
    problems.push(...state.problems.map((problem) => `${problem}, in ${RESTORED}`))
    return count
  } finally {
    root.close()
  }
}
