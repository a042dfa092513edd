/**
 * Workload for the client's leader election recipe. Each leadership has a unique fencing token and guards its writes
 * with it. Writes must be ordered by token, and no client may observe an earlier leader after a later one was observed.
 */
import { codecs, type Client } from '../../client/index.ts'
import { type Hold, checkTokens, problemsOf } from '../checkers/index.ts'
import type { ScenarioTemplate } from './scenario-template.ts'

/** Result of a leader query. `known` is the highest token any client had observed when it started. */
type LeaderAnswer = { readonly by: string; readonly token: number; readonly known: number }

type State = {
  readonly led: Hold[]
  readonly writes: { readonly revision: number; readonly token: number }[]
  readonly answers: LeaderAnswer[]
}

const NAME = 'workers'

async function ask(client: Client, by: string, { answers }: State): Promise<void> {
  const known = answers.reduce((newest, { token }) => Math.max(newest, token), 0)
  const leader = await client.election(NAME).leader()
  if (leader !== undefined) answers.push({ by, token: leader.token, known })
}

export const ELECTION: ScenarioTemplate<State> = {
  name: 'election',
  summary: 'candidates lead one after the other: one at a time writes, and observers see them in order',
  begin: () => ({ led: [], writes: [], answers: [] }),
  async act({ client, id, fraction, sleep }, state) {
    if (fraction(0) < 0.5) return ask(client, id, state)
    const leadership = await client.election(NAME).campaign(id, { ttlSeconds: 2, timeoutMs: 4_000 })
    const { token } = leadership
    state.led.push({ holder: id, token })
    try {
      const { op } = client.with({ codec: codecs.text })
      for (let i = 1; i <= 3 && !leadership.signal.aborted; i++) {
        const put = op.put('led', String(token))
        const { succeeded, revision } = await client.txn().if(leadership.held).do(put).commit()
        if (succeeded) state.writes.push({ revision, token })
        await sleep(fraction(i) * 30)
      }
    } finally {
      await leadership.resign()
    }
  },
  async settle(client, { led }) {
    const leadership = await client.election(NAME).campaign('settle', { ttlSeconds: 2, timeoutMs: 30_000 })
    led.push({ holder: 'settle', token: leadership.token })
    await leadership.resign()
  },
  check({ led, writes, answers }) {
    const inOrder = writes.toSorted((a, b) => a.revision - b.revision)
    return [
      ...problemsOf(checkTokens(led)),
      ...inOrder
        .filter(({ token }, i) => token < (inOrder[i - 1]?.token ?? 0))
        .map(({ token, revision }) => `leader-overlap: leader ${token} wrote at ${revision}, after a later one`),
      ...answers
        .filter(({ token, known }) => token < known)
        .map(({ by, token, known }) => `leader-order: ${by} observed leader ${token}, when ${known} was known`),
    ]
  },
}
