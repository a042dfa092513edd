/** Creates the indexes and constraints of a stored declaration again, for the undo of a drop. */
import { escapeName, type IndexDefinition, type TableDeclaration } from '../../protocol/wire/index.ts'
import type { IndexRequests } from '../keys/indexes/index-requests.ts'
import { words } from '../keys/search/words-field.ts'
import type { CallOptions } from '../rpc/index.ts'
import { indexOfTable } from './definition.ts'
import { STAMP_FIELD } from './stamps.ts'

function indexesOf({ name, indexes, unique, search, migrations }: TableDeclaration): readonly IndexDefinition[] {
  const stamps = migrations === undefined ? [] : [[STAMP_FIELD]]
  const all = [...indexes, ...unique, ...search.map((texts) => [words(texts)]), ...stamps]
  return all.map((fields) => indexOfTable(escapeName(name), fields))
}

/** Call before the declaration is stored: no client creates the indexes of one that is there. */
export async function restoreIndexes(
  requests: Pick<IndexRequests, 'startBuild'>,
  declaration: TableDeclaration,
  options: CallOptions,
): Promise<void> {
  for (const index of indexesOf(declaration)) await requests.startBuild(index, options)
}

/** Call after the records are back, which may have duplicates that are older than a constraint, or newer than its removal. */
export async function restoreConstraints(
  requests: Pick<IndexRequests, 'constrain'>,
  declaration: TableDeclaration,
  options: CallOptions,
): Promise<void> {
  for (const fields of declaration.unique)
    await requests.constrain(indexOfTable(escapeName(declaration.name), fields), options)
}
