/**
 * The definitions of secondary indexes in the hash check. They change without a revision and have no history, so a
 * replica hashes them at its applied index. The leader compares a hash only if its own definitions were constant there.
 */
import { utf8, type LogIndex } from '../../../platform/base/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { nameOfIndex } from '../../../protocol/wire/index.ts'
import type { StoreView } from '../types.ts'

export type DefinitionsHash = { readonly appliedIndex: LogIndex; readonly hash: number }
export type DefinitionsSample = DefinitionsHash & { readonly store: StoreView; readonly changeCount: number }

export function sampleDefinitions(
  store: StoreView,
  appliedIndex: LogIndex,
  checksum: World['checksum'],
): DefinitionsSample {
  const described = store.indexes().map(({ id, definition, phase, totals, segments }) => {
    const generation = segments === undefined ? '' : ` ${segments.generation}`
    return `${id} ${nameOfIndex(definition)} ${phase.type}${totals === undefined ? '' : ' upgraded'}${generation}`
  })
  return { appliedIndex, hash: checksum(utf8(described.join())), store, changeCount: store.indexChangeCount() }
}

/** `first` and `last` are the leader's samples from the start and the end of a round. */
export function isComparable(
  { appliedIndex }: DefinitionsHash,
  first: DefinitionsSample,
  last: DefinitionsSample,
): boolean {
  const isConstant = first.store === last.store && first.changeCount === last.changeCount
  return isConstant && first.appliedIndex <= appliedIndex && appliedIndex <= last.appliedIndex
}
