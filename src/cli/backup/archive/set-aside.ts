/** Compares two moments of a store, to name the keys and objects that a rollback changes. */
import { codecs, type Client } from '../../../client/index.ts'
import { strongSpaceNames } from '../../../ops/restore/index.ts'
import { compareBytes, text, utf8 } from '../../../platform/base/index.ts'
import type { Output } from '../../output.ts'

const MAX_NAMED = 10
const CHANGES = ['created', 'changed', 'deleted'] as const

type KindOfChange = (typeof CHANGES)[number]
/** `examples` has the first few, each after its kind of change. */
export type LaterWrites = Record<KindOfChange, number> & { readonly place: string; readonly examples: string[] }
type Versioned = { readonly key: Uint8Array; readonly version: number }

/** Covers strong spaces and buckets. The writes from `ownRevision` on are the rollback's, such as a queue's pause. */
export async function findSetAside(kept: Client, later: Client, ownRevision: number): Promise<readonly LaterWrites[]> {
  const found: LaterWrites[] = []
  const both = async (names: (client: Client) => Promise<readonly string[]>) => Promise.all([names(kept), names(later)])
  const [keptSpaces, laterSpaces] = await both(strongSpaceNames)
  for (const name of new Set([...keptSpaces, ...laterSpaces])) {
    const [before, after] = [keysOf(kept, name, keptSpaces), keysOf(later, name, laterSpaces)]
    found.push(await differences(`the space ${name}`, before, after, ownRevision))
  }
  const [keptBuckets, laterBuckets] = await both(async ({ buckets }) => (await buckets.list()).map(({ name }) => name))
  for (const name of new Set([...keptBuckets, ...laterBuckets])) {
    const [before, after] = [objectsOf(kept, name, keptBuckets), objectsOf(later, name, laterBuckets)]
    found.push(await differences(`the bucket ${name}`, before, after, Infinity))
  }
  return found.filter(({ examples }) => examples.length > 0)
}

export function printSetAside(output: Output, found: readonly LaterWrites[]): void {
  for (const one of found) {
    output.print(`  in ${one.place}: ${CHANGES.map((kind) => `${one[kind]} ${kind}`).join(', ')}`)
    for (const example of one.examples) output.print(`    ${example}`)
  }
  output.print('  Those of sharded and available spaces, users and settings are not listed.')
}

async function* keysOf(client: Client, name: string, existing: readonly string[]): AsyncGenerator<Versioned, void> {
  if (!existing.includes(name)) return
  const space = (name === 'default' ? client : client.space(name)).with({ codec: codecs.bytes })
  for await (const { keyBytes, modRevision } of space.scan({ keysOnly: true }))
    yield { key: keyBytes, version: modRevision }
}

async function* objectsOf(client: Client, name: string, existing: readonly string[]): AsyncGenerator<Versioned, void> {
  if (!existing.includes(name)) return
  for await (const { key, modifiedMs } of client.bucket(name).list()) yield { key: utf8(key), version: modifiedMs }
}

/** A merge join of two listings in the order of their keys. */
async function differences(
  place: string,
  kept: AsyncGenerator<Versioned, void>,
  later: AsyncGenerator<Versioned, void>,
  ownVersion: number,
): Promise<LaterWrites> {
  const found: LaterWrites = { place, created: 0, changed: 0, deleted: 0, examples: [] }
  const note = (kind: KindOfChange, { key }: Versioned): void => {
    found[kind]++
    if (found.examples.length < MAX_NAMED) found.examples.push(`${kind} ${JSON.stringify(text(key))}`)
  }
  let [before, after] = [(await kept.next()).value, (await later.next()).value]
  while (before || after) {
    const order = !before ? 1 : !after ? -1 : compareBytes(before.key, after.key)
    if (after && order > 0) note('created', after)
    else if (before && before.version < ownVersion && (order < 0 || before.version !== after?.version))
      note(order < 0 ? 'deleted' : 'changed', before)
    if (order <= 0) before = (await kept.next()).value
    if (order >= 0) after = (await later.next()).value
  }
  return found
}
