/**
 * `npm run bench -- large-cluster`: what a server costs as the cluster grows, and how a large cluster copes with failures. With
 * `--write` it updates the cells that it has measured in docs/performance.md.
 */
import { readFileSync, writeFileSync } from 'node:fs'
import { tableOf } from '../performance/page.ts'
import { measureGrowth, measureLoad } from './load.ts'
import { measurePlanner } from './planner.ts'
import { measureProcesses } from './real.ts'
import { measureCluster } from './simulated.ts'

const PAGE = new URL('../../../docs/performance.md', import.meta.url)
const PARTS = ['planner', 'real', 'load', 'growth']
const DEFAULT_WORDS = ['7', '100', ...PARTS]
/** The smallest cluster with a data server that can lose a zone and still hold three replicas. */
const MIN_SERVERS = 7

type Table = readonly (readonly string[])[]
const SIMULATED = 'simulated servers'
const LOAD = 'one hot shard, 12 servers'
const GROWTH = 'autoscaling from 3 servers'
const OTHERS = 'real time'

/** Sets the cells of one column, and adds the rows and the column that the table lacks. */
function withColumn(table: Table, column: string, cells: ReadonlyMap<string, string>): Table {
  const [old = [], ...rows] = table
  const header = old.includes(column) ? old : [...old, column]
  const added = Array.from(cells.keys(), (name) => [name]).filter(([name]) => rows.every(([known]) => known !== name))
  const filled = (row: readonly string[]): string[] =>
    header.map((title, at) => (title === column ? cells.get(row[0] ?? '') : undefined) ?? row[at] ?? '')
  return [header, ...[...rows, ...added].map(filled)]
}

function write(corner: string, column: string, cells: ReadonlyMap<string, string>): void {
  const page = readFileSync(PAGE, 'utf8')
  const [found] = new RegExp(`^\\| ${corner} .*(\\n\\|.*)*`, 'm').exec(page) ?? []
  if (found === undefined) throw new Error(`docs/performance.md has no table "${corner}"`)
  const lines = found.split('\n').toSpliced(1, 1)
  const old = lines.map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  )
  writeFileSync(
    PAGE,
    page.replace(found, () => tableOf(withColumn(old, column, cells))),
  )
}

/** `words` are numbers of simulated servers, or `PARTS`. For 1,000 servers, see docs/performance.md. */
export async function benchLargeCluster(
  words: readonly string[],
  isSmoke: boolean,
  shouldWrite: boolean,
): Promise<void> {
  const isKnown = (word: string): boolean => PARTS.includes(word) || (/^\d+$/.test(word) && Number(word) >= MIN_SERVERS)
  if (!words.every(isKnown))
    throw new Error(`large-cluster takes numbers of servers from ${MIN_SERVERS}, or ${PARTS.join(', ')}`)
  if (isSmoke && shouldWrite) throw new Error('--write cannot be combined with --smoke')
  const peakLoad = isSmoke ? 3 : 12
  const tables = new Map<string, Table>()
  const add = (corner: string, column: string, cells: ReadonlyMap<string, string>): void => {
    tables.set(corner, withColumn(tables.get(corner) ?? [[corner]], column, cells))
    if (shouldWrite) write(corner, column, cells)
  }
  for (const word of words.length > 0 ? words : isSmoke ? ['7', 'planner'] : DEFAULT_WORDS) {
    if (word === 'planner') add(OTHERS, 'measured', isSmoke ? measurePlanner(30, 100) : measurePlanner(1_000, 10_000))
    else if (word === 'real') add(OTHERS, 'measured', await measureProcesses(isSmoke ? 12 : 40))
    else if (word === 'growth') add(GROWTH, `load of ${peakLoad}`, await measureGrowth(peakLoad))
    else if (word === 'load')
      for (const [column, readShare] of [
        ['writes', 0],
        ['reads', 1],
      ] as const)
        add(LOAD, column, await measureLoad(readShare, isSmoke))
    else add(SIMULATED, Number(word).toLocaleString('en'), await measureCluster(Number(word)))
  }
  for (const table of tables.values()) console.log(`${tableOf(table)}\n`)
}
