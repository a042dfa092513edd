/** `node:sqlite`, which Node.js 20 and its types lack. */
type Statement = {
  run(...values: readonly unknown[]): unknown
  get(...values: readonly unknown[]): Readonly<Record<string, unknown>> | undefined
  all(...values: readonly unknown[]): readonly Readonly<Record<string, unknown>>[]
}
export type Sqlite = { exec(sql: string): void; prepare(sql: string): Statement; close(): void }

const MODULE = 'node:sqlite'

/** Undefined in a runtime without the module. */
export async function openSqlite(path: string): Promise<Sqlite | undefined> {
  const found = (await import(MODULE).catch(() => undefined)) as
    | { DatabaseSync: new (path: string) => Sqlite }
    | undefined
  return found && new found.DatabaseSync(path)
}
