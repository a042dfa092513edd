/** `npm run bench -- cost` prints the calls of one awaited operation, or its CPU time beside other builds. */
import { resolve } from 'node:path'
import { tableOf } from '../performance/page.ts'
import { countCalls, startApplication, THIS_CHECKOUT, timePaired, type CallCount } from './meters.ts'
import { OPERATION_NAMES, type OperationName } from './operations.ts'

const isOperation = (word: string): word is OperationName => OPERATION_NAMES.some((name) => name === word)

/** One line for each file, the costliest first. */
function printDetail({ byFunction }: CallCount): void {
  const files = new Map<string, { total: number; functions: string[] }>()
  for (const [where, count] of [...byFunction].toSorted((a, b) => b[1] - a[1])) {
    if (count < 0.5) break
    const [path = '', ...name] = where.split(' ')
    const file = files.get(path) ?? { total: 0, functions: [] }
    file.total += count
    file.functions.push(`${name.join(' ')} ${Math.round(count)}`)
    files.set(path, file)
  }
  for (const [path, { total, functions }] of [...files].toSorted((a, b) => b[1].total - a[1].total))
    console.log(`  ${Math.round(total)} ${path}: ${functions.join(', ')}`)
}

async function printCalls(names: readonly OperationName[], instances: number, hasDetail: boolean): Promise<void> {
  const application = await startApplication('calls', THIS_CHECKOUT, instances)
  for (const name of names) {
    const count = await countCalls(application, name)
    console.log(`${name}: ${count.total} calls`)
    if (hasDetail) printDetail(count)
  }
  await application.stop()
}

async function printTimes(
  names: readonly OperationName[],
  instances: number,
  others: readonly string[],
  count: number,
): Promise<void> {
  const applications = []
  for (const checkout of [...others.map((path) => resolve(path)), THIS_CHECKOUT])
    applications.push(await startApplication('time', checkout, instances))
  const table = [['CPU µs: ratio in all, by turn', ...others, 'this build']]
  for (const name of names) {
    const times = await timePaired(applications, name, count)
    const cells = times.map(({ microseconds, ratioByTurn }, i) => {
      const ratio = microseconds / (times[0]?.microseconds ?? 0)
      return `${Math.round(microseconds)}${i === 0 ? '' : `: ${ratio.toFixed(2)}, ${ratioByTurn.toFixed(2)}`}`
    })
    table.push([name, ...cells])
  }
  for (const application of applications) await application.stop()
  console.log(tableOf(table))
}

export async function benchCost(words: readonly string[], options: readonly string[], isSmoke: boolean): Promise<void> {
  const numberOf = (name: string, usual: number): number => {
    const given = options.find((option) => option.startsWith(`--${name}=`))?.split('=')[1]
    if (given !== undefined && !/^[1-9]\d*$/.test(given))
      throw new Error(`--${name} takes a positive integer, not ${given}`)
    return Number(given ?? usual)
  }
  const chosen = words.filter(isOperation)
  const names = chosen.length > 0 ? chosen : OPERATION_NAMES
  const others = words.filter((word) => !isOperation(word))
  const instances = numberOf('instances', 1)
  if (others.length === 0) await printCalls(names, instances, options.includes('--detail'))
  else await printTimes(names, instances, others, numberOf('count', isSmoke ? 50 : 3_000))
}
