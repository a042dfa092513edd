/** The section of `skein status` on long-running and failing background tasks. */
import type { ClusterState } from '../../ops/health/index.ts'
import { spanText } from '../duration.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { table, type Cell, type Column, type Row } from '../table.ts'

const COLUMNS: readonly Column[] = [
  { title: 'SERVER', leaveOut: 0 },
  { title: 'IN THE BACKGROUND', leaveOut: 0 },
]

/** Returns the table of background tasks, or no lines if all servers are idle or run only short tasks. */
export function taskLines({ probes }: ClusterState, output: Output): readonly string[] {
  const rows = probes.flatMap(({ name, status }) =>
    (status?.tasks ?? []).map(({ name: task, runningMs, failingMs, problem }): Row => {
      const cells = [{ text: name }, { text: inOneLine(task) }]
      const fails: Cell = { text: `has failed for ${spanText(failingMs)}: ${inOneLine(problem)}`, style: 'yellow' }
      return { cells, remark: problem === '' ? { text: `for ${spanText(runningMs)}` } : fails }
    }),
  )
  return rows.length === 0 ? [] : ['', ...table(output, COLUMNS, rows)]
}
