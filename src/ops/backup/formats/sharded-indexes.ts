/** The definitions of a sharded space's indexes in its backup, as JSON. A restore builds their entries again. */
import type { Client, IndexStatus, ShardedSpace } from '../../../client/index.ts'
import { codecs } from '../../../client/index.ts'
import { fromLatin1, latin1, SkeinError, text, utf8 } from '../../../platform/base/index.ts'

/** `prefix` is in Latin-1, because it may be any bytes. */
type SavedIndex = Pick<IndexStatus, 'prefix' | 'fields' | 'isUnique'> & { readonly isDropped: boolean }

/** A limit or a full quota: an index never stops a restore, and its first query says what is wrong. */
const SKIPPED: ReadonlySet<string> = new Set(['invalid-request', 'index-unavailable', 'quota-exceeded'])

/** Undefined if the space has none. */
export async function saveIndexes(space: ShardedSpace<Uint8Array>): Promise<Uint8Array | undefined> {
  return encodeIndexes(await space.indexes())
}

export function encodeIndexes(listed: readonly IndexStatus[]): Uint8Array | undefined {
  const saved = listed.map(({ prefix, prefixBytes = utf8(prefix), fields, state, isUnique }): SavedIndex => ({
    prefix: latin1(prefixBytes),
    fields,
    isDropped: state === 'dropped',
    ...(isUnique && { isUnique }),
  }))
  return saved.length === 0 ? undefined : utf8(JSON.stringify(saved))
}

export async function restoreIndexes(space: ShardedSpace, saved: Uint8Array): Promise<void> {
  for (const { prefix, ...index } of JSON.parse(text(saved)) as readonly SavedIndex[])
    await restoreIndex(space, { ...index, prefix: fromLatin1(prefix) })
}

/** Waits for the build, because a user who may only read cannot start one. */
export async function restoreIndex(
  space: ShardedSpace | Client,
  { prefix, fields, isDropped, isUnique }: Omit<SavedIndex, 'prefix'> & { readonly prefix: Uint8Array },
): Promise<void> {
  try {
    const index = space.with({ prefix, codec: codecs.json(), perPartition: false }).index(fields)
    if (isUnique === true && !isDropped) await index.constrain()
    await (isDropped ? index.drop() : index.build())
  } catch (error) {
    if (!(error instanceof SkeinError) || !SKIPPED.has(error.code)) throw error
  }
}
