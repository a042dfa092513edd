/** The README's figures. All are from the section `embedded` of docs/performance.md, and so from one run on one machine. */
import { blocksOf, tableOf } from './page.ts'

const HEADER = ['One embedded instance', 'Skein', 'Compared with'] as const
const TABLE = new RegExp(String.raw`^\| ${HEADER[0]} .*(?:\n\|.*)+`, 'm')

/** `row` is the title in the section, whose first row of that title is for one instance. */
const FIGURES = [
  { title: 'Lone gets a second', row: 'lone gets', peer: 'SQLite' },
  { title: 'Pages of 50 records a second', row: 'lone pages of 50', peer: 'SQLite' },
  { title: 'Lone puts a second', row: 'lone puts', peer: 'SQLite' },
  { title: 'Puts a second, 50 in flight', row: 'puts, 50 in flight', peer: 'SQLite' },
  { title: 'Jobs a second, handlers of 5 ms', row: 'handlers of 5 ms, jobs a second', peer: 'BullMQ and Redis' },
  { title: 'Jobs a second, each push awaited', row: 'each push awaited, jobs a second', peer: 'BullMQ and Redis' },
  { title: 'Memory of the idle application, MiB', row: 'idle: resident memory, MiB', peer: 'BullMQ and Redis' },
] as const

/** Returns the README with the figures of `page`. Throws if one was not measured. */
export function updateReadme(readme: string, page: string): string {
  if (!TABLE.test(readme)) throw new Error(`the README lacks the table "${HEADER[0]}"`)
  const section = blocksOf(page).find(({ name }) => name === 'embedded')?.markdown ?? ''
  const measured = section.split('\n').map((line) => line.split('|').map((cell) => cell.trim()))
  const rows = FIGURES.map(({ title, row, peer }) => {
    const [, , ours, theirs] = measured.find(([, first]) => first === row) ?? []
    if (ours === undefined || theirs === undefined)
      throw new Error(`"${row}" was not measured. On Node.js 24, run: npm run bench -- performance embedded --write`)
    return [title, ours, `${peer}: ${theirs}`]
  })
  return readme.replace(TABLE, () => tableOf([HEADER, ...rows]))
}
