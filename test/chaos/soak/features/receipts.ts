/**
 * The model of effects that must commit exactly once. Each increments its window's total, which makes them conflict, and
 * writes a receipt in the same transaction.
 */
import type { Client, JobQueue, Tx } from '../../../../src/client/index.ts'

export type Books = {
  readonly total: number
  /** How often each receipt was written. */
  readonly receipts: ReadonlyMap<string, number>
}

const TOTAL = 'total'
const booksOf = (client: Client, scope: string) => client.with<number>({ prefix: `${scope}books/` })

export async function book(tx: Tx, client: Client, scope: string, receipt: string): Promise<void> {
  const books = booksOf(client, scope)
  const total = ((await tx.get(books, TOTAL)) ?? 0) + 1
  tx.do(books.op.put(TOTAL, total), books.op.put(receipt, total))
}

export async function readBooks(client: Client, scope: string): Promise<Books> {
  const entries = await booksOf(client, scope).scan().all()
  return {
    total: entries.find(({ key }) => key === TOTAL)?.value ?? 0,
    receipts: new Map(entries.filter(({ key }) => key !== TOTAL).map(({ key, version }) => [key, version])),
  }
}

export function checkBooks({ total, receipts }: Books, owed: readonly string[]): readonly string[] {
  const commits = [...receipts.values()].reduce((sum, times) => sum + times, 0)
  return [
    ...[...receipts].filter(([, times]) => times > 1).map(([name, times]) => `twice: ${name} committed ${times} times`),
    ...(total === commits ? [] : [`lost-update: the total is ${total} after ${commits} commits`]),
    ...owed.filter((name) => !receipts.has(name)).map((name) => `lost: ${name} has not committed`),
  ]
}

export async function checkIdle<T>(queue: JobQueue<T>): Promise<readonly string[]> {
  const { waiting, active, delayed } = await queue.counts()
  return waiting + active + delayed > 0
    ? [`stuck: ${waiting} jobs wait, ${active} are active and ${delayed} delayed`]
    : []
}

/** Reports each dead job once. */
export async function takeDeadJobs<T>(queue: JobQueue<T>, problems: string[]): Promise<void> {
  for await (const { id, error } of queue.list({ state: 'dead' })) {
    problems.push(`dead: ${id}: ${error}`)
    await queue.dead.delete(id)
  }
}
