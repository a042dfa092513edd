/**
 * Jepsen's counter workload: a read must return at least the increments acknowledged before it started, and at most
 * those attempted before it completed.
 */
import type { Client } from '../../client/index.ts'
import { isUnknownOutcome, type ScenarioTemplate } from './scenario-template.ts'

type CountAnswer = { readonly by: string; readonly count: number; readonly least: number; readonly most: number }

/** `least` sums the acknowledged increments; `most` adds those in flight or with an unknown outcome. */
type State = { least: number; most: number; readonly answers: CountAnswer[] }

const NAME = 'visits'

async function ask(by: string, state: State, act: () => Promise<number>): Promise<void> {
  const { least } = state
  const count = await act()
  state.answers.push({ by, count, least, most: state.most })
}

const get = (client: Client) => (): Promise<number> => client.counter(NAME).get()

export const COUNTER: ScenarioTemplate<State> = {
  name: 'counter',
  summary: 'clients increment a counter: no increment is lost, and none counts twice',
  begin: () => ({ least: 0, most: 0, answers: [] }),
  async act({ client, id, fraction, integer }, state) {
    if (fraction(0) < 0.4) return ask(id, state, get(client))
    const by = 1 + integer(1, 9)
    state.most += by
    try {
      await ask(id, state, () => client.counter(NAME).add(by))
      state.least += by
    } catch (error) {
      if (!isUnknownOutcome(error)) state.most -= by
      throw error
    }
  },
  settle: (client, state) => ask('settle', state, get(client)),
  check: ({ answers }) =>
    answers
      .filter(({ count, least, most }) => count < least || count > most)
      .map(({ by, count, least, most }) => `counter: ${by} read ${count}, expected ${least} to ${most}`),
}
