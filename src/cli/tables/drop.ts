/** `skein table drop`. */
import { confirmDeletion } from '../confirm.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { storedTable, withTables } from './stored.ts'

export async function dropTable([name = '']: readonly string[], parsed: Parsed, output: Output): Promise<number> {
  if (!parsed.flag('yes')) await confirmDeletion('table', name)
  return withTables(parsed, async (tables) => {
    await tables.space.dropTable(storedTable(tables, name).declaration.name)
    if (output.json) output.object({ event: 'dropped', table: name })
    else output.print(`The table ${inOneLine(name)} is dropped.`)
  })
}
