/**
 * An application and a worker that race for the same prefixes, so that the invariant `queue-prefixes` meets foreign keys.
 * Either may be refused.
 */
import type { ScenarioHooks, Stage } from '../../run-case.ts'
import { drawsOf } from '../../sim/keyed-random.ts'
import { type ScenarioTemplate, startTemplate } from '../scenario-template.ts'
import { hasCode } from './retry.ts'

type State = { refusedKeys: number; refusedWorkers: number }

const SEED_CHANCE = 0.25
const CLIENTS = 2
const QUEUES = 3

const INTRUDERS: ScenarioTemplate<State, readonly [stage: Stage]> = {
  name: 'intruders',
  summary: 'writes records among the jobs of a queue',
  begin: () => ({ refusedKeys: 0, refusedWorkers: 0 }),
  async act({ client, id, fraction }, state) {
    const name = `contested-${Math.floor(fraction(0) * QUEUES)}`
    const isWorker = fraction(1) < 0.6
    try {
      if (isWorker) {
        await client.queue(name).push(id, { id })
        await (await client.queue(name).tryTake())?.complete()
      } else if (fraction(2) < 0.5) await client.put(`${name}/jobs/record ${id}`, '{}')
      else await client.writeMany([client.with({}).op.put(`${name}/jobs/record ${id}`, {})])
    } catch (error) {
      if (!hasCode(error, 'invalid-request')) throw error
      if (isWorker) state.refusedWorkers++
      else state.refusedKeys++
    }
  },
  async settle() {},
  check: () => [],
  tally: (state) => state,
}

const hasIntruders = (seed: number): boolean => drawsOf(seed, 'mix', INTRUDERS.name).fraction(0) < SEED_CHANCE

/** Adds these clients to the hooks of the queue workload, in some seeds. */
export function withIntruders(stage: Stage, hooks: ScenarioHooks): ScenarioHooks {
  if (!hasIntruders(stage.seed)) return hooks
  const own = startTemplate(INTRUDERS, stage, CLIENTS, 'intruder')
  return {
    ...hooks,
    clients: { ...hooks.clients, ...own.clients },
    check() {
      const checked = hooks.check()
      return { ...checked, tally: { ...checked.tally, ...own.check().tally } }
    },
  }
}
