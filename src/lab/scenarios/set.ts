/**
 * Jepsen's `set-full` workload: a read must contain every element acknowledged before it started, and none that was
 * never added. This detects lost writes, late writes and stale reads.
 */
import { type Client, codecs } from '../../client/index.ts'
import type { ScenarioTemplate } from './scenario-template.ts'

/** `owed`: elements acknowledged when the read started. `asked`: elements attempted when it completed. */
type Read = Readonly<Record<'owed' | 'found' | 'asked', ReadonlySet<string>>> & { readonly by: string }

type State = { readonly asked: Set<string>; readonly acknowledged: Set<string>; readonly reads: Read[] }

async function read(client: Client, by: string, { asked, acknowledged, reads }: State): Promise<void> {
  const owed = new Set(acknowledged)
  const found = new Set<string>()
  for await (const { key } of client.with({ codec: codecs.text, prefix: 'set/' }).scan()) found.add(key)
  reads.push({ by, owed, found, asked: new Set(asked) })
}

const missing = (these: ReadonlySet<string>, from: ReadonlySet<string>): readonly string[] =>
  [...these].filter((element) => !from.has(element))

export const SET: ScenarioTemplate<State> = {
  name: 'set',
  summary: 'elements are added and all are read: none that was acknowledged is missing from a later read',
  begin: () => ({ asked: new Set(), acknowledged: new Set(), reads: [] }),
  async act({ client, id, fraction }, state) {
    if (fraction(0) < 0.3) return read(client, id, state)
    state.asked.add(id)
    await client.put(`set/${id}`, '')
    state.acknowledged.add(id)
  },
  settle: (client, state) => read(client, 'settle', state),
  check: ({ reads }) =>
    reads.flatMap(({ by, owed, found, asked }) => [
      ...missing(owed, found).map((one) => `set-lost: ${by} does not see ${one}, added before it looked`),
      ...missing(found, asked).map((one) => `set-phantom: ${by} sees ${one}, which no client added`),
    ]),
}
