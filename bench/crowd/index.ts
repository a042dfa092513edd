/** `npm run bench -- crowd`: what a server costs as the cluster grows, and how long the planner takes in a large one. */
import { measureCluster } from './simulated.ts'
import { measurePlanner } from './planner.ts'

const SIZES = [3, 12, 32, 64, 128]

function print(rows: readonly (readonly string[])[]): void {
  const [head = []] = rows
  for (const row of rows.toSpliced(
    1,
    0,
    head.map(() => '---'),
  ))
    console.log(`| ${row.join(' | ')} |`)
  console.log()
}

/** `words` are cluster sizes or `planner`. Default: both parts. */
export async function benchCrowd(words: readonly string[], isSmoke: boolean): Promise<void> {
  const given = words.filter((word) => word !== 'planner').map(Number)
  if (given.some((size) => !Number.isInteger(size) || size < 3))
    throw new Error('crowd takes numbers of servers from 3, or planner')
  const sizes = words.length > 0 ? given : isSmoke ? [3] : SIZES
  const columns: ReadonlyMap<string, string>[] = []
  for (const size of sizes) columns.push(await measureCluster(size))
  const names = [...(columns[0]?.keys() ?? [])]
  if (columns.length > 0) print(names.map((name) => [name].concat(columns.map((column) => column.get(name) ?? ''))))
  if (words.length === 0 || words.includes('planner'))
    print(isSmoke ? measurePlanner(30, 100) : measurePlanner(1_000, 10_000))
}
