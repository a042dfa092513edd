/** Finds the tables that a command names. A misspelt name must not declare a table. */
import { openStoredTable, type StoredTable, type TableCalls, type TableDeclaration } from '../../client/index.ts'
import { nearest } from '../../platform/base/index.ts'
import { withSpace, type CommandSession } from '../client-session.ts'
import { commandLine } from '../command-name.ts'
import { EXIT, refuse } from '../exit.ts'
import type { Parsed } from '../options.ts'

export type DeclaredTables = {
  readonly space: TableCalls
  readonly declarations: readonly TableDeclaration[]
  readonly isSharded: boolean
  readonly session: CommandSession
}

export async function withTables(parsed: Parsed, use: (tables: DeclaredTables) => Promise<void>): Promise<number> {
  const inSpace =
    (isSharded: boolean) =>
    async (space: TableCalls, session: CommandSession): Promise<number> => {
      await use({ space, declarations: await space.tables(), isSharded, session })
      return EXIT.ok
    }
  return withSpace(parsed, inSpace(false), { sharded: inSpace(true) })
}

export function storedTable({ space, declarations }: DeclaredTables, name: string, hint?: string): StoredTable {
  const declaration = declarations.find((one) => one.name === name)
  if (declaration !== undefined) return openStoredTable(space, declaration)
  const similar = nearest(
    name,
    declarations.map((one) => one.name),
  )
  const message = `there is no table ${JSON.stringify(name)}${similar === undefined ? '' : `; did you mean ${similar}?`}`
  return refuse('not-found', message, hint ?? `List them with: ${commandLine('table list')}`)
}
