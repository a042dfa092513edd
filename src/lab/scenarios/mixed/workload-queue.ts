/** The queue workload, with a checker that knows what an undo of the queue does to its jobs. */
import { type Client, codecs } from '../../../client/index.ts'
import { checkOf } from '../../problems.ts'
import { withWorkers } from '../queue-workers.ts'
import { QUEUE } from '../queue.ts'
import { startTemplate } from '../scenario-template.ts'
import { RESULT_PREFIX, slowWorkerOf } from './queue-backlog.ts'
import { withDeadlines } from './queue-deadlines.ts'
import { withIntruders } from './queue-intruders.ts'
import { hasSchedules, unfinishedTicksAt, withSchedules } from './queue-schedules.ts'
import type { MixedWorkload, Revertible } from './workload.ts'

/** A completed undo. `older` are the jobs that were acknowledged before its target. */
type UndoneJobs = { readonly older: ReadonlySet<string>; readonly revision: number; readonly untilRevision: number }

/** An undo runs completed jobs again and reverts their attempts, but it neither invents a job nor loses an older one. */
const CHECKS_AFTER_UNDO: ReadonlySet<string> = new Set(['queue-lost', 'queue-strange'])

export const JOBS: MixedWorkload = {
  name: QUEUE.name,
  weight: 2,
  start(stage, { clients, mix }) {
    /** The jobs that may have been pushed between the two revisions of an undo. Undefined without an undo. */
    let reverted: Set<string> | undefined
    const template: typeof QUEUE = {
      ...QUEUE,
      begin(own) {
        const state = QUEUE.begin(own)
        state.flow.mayBeFull = mix.operators.includes('quota')
        return state
      },
      check(state) {
        if (reverted === undefined) return QUEUE.check(state)
        const acknowledged = new Set([...state.acknowledged].filter((job) => reverted?.has(job) !== true))
        return QUEUE.check({ ...state, acknowledged }).filter((problem) => CHECKS_AFTER_UNDO.has(checkOf(problem)))
      },
    }
    const undone: UndoneJobs[] = []
    const settle: typeof QUEUE.settle = async (client, state, ...rest) => {
      await QUEUE.settle(client, state, ...rest)
      stage.problems.push(...(await checkRevived(client, state, undone)))
    }
    const hooks = startTemplate({ ...template, settle }, stage, clients, QUEUE.name)
    const slow = startTemplate(slowWorkerOf(hooks.state), stage, 1, 'slow-worker')
    const revivedTicks = new Set<string>()
    const mark: Revertible['mark'] = () => {
      const older = new Set(hooks.state.acknowledged)
      return {
        async from(space, revision) {
          if (hasSchedules(stage.seed)) for (const id of await unfinishedTicksAt(space, revision)) revivedTicks.add(id)
        },
        until() {
          reverted ??= new Set()
          for (const job of hooks.state.asked.keys()) if (!older.has(job)) reverted.add(job)
        },
        done: (revision, untilRevision) => void undone.push({ older, revision, untilRevision }),
      }
    }
    const worked = withWorkers(stage, hooks, {
      kind: hooks.state.kind,
      isSmall: mix.operators.includes('quota'),
    })
    const scheduled = withSchedules(stage, withIntruders(stage, withDeadlines(stage, worked)), {
      kind: hooks.state.kind,
      isUndone: () => reverted !== undefined,
      revivedTicks,
    })
    return { ...scheduled, clients: { ...scheduled.clients, ...slow.clients }, revertible: { prefix: 'jobs/', mark } }
  },
}

/** A job that was unfinished at an undo's target, and completed before its last revision, must have run again. */
async function checkRevived(
  client: Client,
  { dead, cancelled }: ReturnType<typeof QUEUE.begin>,
  undone: readonly UndoneJobs[],
): Promise<readonly string[]> {
  const results = await client.with({ codec: codecs.text, prefix: RESULT_PREFIX }).scan().all()
  const once = results.filter(({ key, version }) => version === 1 && !dead.has(key) && !cancelled.has(key))
  return undone.flatMap(({ older, revision, untilRevision }) =>
    once
      .filter(({ key, modRevision }) => older.has(key) && modRevision > revision && modRevision <= untilRevision)
      .slice(0, 1)
      .map(({ key }) => `queue-undone: ${key} was unfinished at revision ${revision}, and did not run again`),
  )
}
