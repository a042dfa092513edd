/** Prints tables for people. If the terminal is too narrow, the least important columns are left out. */
import { paint, type Output, type Style } from './output.ts'

export type Column = {
  readonly title: string
  readonly right?: boolean
  /** If the terminal is too narrow, columns with the highest number are dropped first. Columns with 0 always stay. */
  readonly leaveOut: number
}
export type Cell = { readonly text: string; readonly style?: Style }
/** A row may end in a remark that takes the place of its remaining cells. */
export type Row = { readonly cells: readonly Cell[]; readonly remark?: Cell }

const GAP = 2

export function table(output: Output, columns: readonly Column[], rows: readonly Row[]): string[] {
  const widths = columns.map((column, i) =>
    Math.max(column.title.length, ...rows.map((row) => row.cells[i]?.text.length ?? 0)),
  )
  const visible = fitting(columns, widths, output.columns)
  const titles: Row = { cells: columns.map(({ title }) => ({ text: title, style: 'dim' })) }
  return [titles, ...rows].map((row) => {
    const parts = visible
      .filter((i) => i < row.cells.length)
      .map((i) => {
        const { text, style } = row.cells[i] as Cell
        const padding = ' '.repeat((widths[i] as number) - text.length)
        const painted = style === undefined ? text : paint(output, style, text)
        return columns[i]?.right === true ? padding + painted : painted + padding
      })
    if (row.remark !== undefined) parts.push(paint(output, row.remark.style ?? 'dim', row.remark.text))
    return parts.join(' '.repeat(GAP)).trimEnd()
  })
}

/** Returns the indices of the columns that fit within the terminal's width, `limit`. */
function fitting(columns: readonly Column[], widths: readonly number[], limit: number | undefined): number[] {
  let visible = columns.map((_, i) => i)
  if (limit === undefined) return visible
  const width = (): number => visible.reduce((sum, i) => sum + (widths[i] as number) + GAP, -GAP)
  while (width() > limit) {
    const firstToDrop = Math.max(...visible.map((i) => (columns[i] as Column).leaveOut))
    if (firstToDrop === 0) break
    visible = visible.filter((i) => (columns[i] as Column).leaveOut !== firstToDrop)
  }
  return visible
}
