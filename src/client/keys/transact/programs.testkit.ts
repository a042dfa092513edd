/** Random transaction functions, and what they mean on a plain map. */
import type { Dice } from '../../../platform/base/cases.testkit.ts'
import type { Operations, Tx } from '../../index.ts'

/** With a key's direct successor, and a key that is a prefix of another. */
export const KEYS: readonly string[] = ['a', 'a\0', 'b', 'bb', 'c', 'd']

export type Row = { readonly value: number; readonly ttlSeconds?: number | undefined }
export type Rows = ReadonlyMap<string, Row>
export type Table = { readonly op: Operations<number> }

type Span = { readonly from?: string; readonly to?: string }
type Page = Span & { readonly limit?: number; readonly reverse: boolean; readonly after?: string }
type Lifetime = { readonly ttlSeconds?: number; readonly keepTtl?: boolean }
type Read =
  | { readonly type: 'get'; readonly key: string }
  /** Its key depends on the earlier reads, so a second run may read another. */
  | { readonly type: 'follow' }
  | { readonly type: 'range'; readonly page: Page }
  | { readonly type: 'count'; readonly span: Span }
type Action =
  | { readonly type: 'read'; readonly together: readonly Read[] }
  | { readonly type: 'put'; readonly key: string; readonly lifetime: Lifetime }
  | { readonly type: 'delete'; readonly key: string }
  | { readonly type: 'deleteRange'; readonly span: Span }
  | { readonly type: 'pause'; readonly ms: number }
/** A conditional one depends on the earlier reads, so a second run may read ranges, or write nothing. */
type Instruction = Action & { readonly isConditional?: boolean }

export type Program = { readonly id: number; readonly instructions: readonly Instruction[]; readonly throws: boolean }

/** What a function returns or throws. */
export type Report = { readonly id: number; readonly seen: readonly unknown[] }

export class Thrown extends Error {
  readonly report: Report

  constructor(report: Report) {
    super('the function has thrown')
    this.report = report
  }
}

export type Features = { readonly hasRanges: boolean; readonly hasTtls: boolean }

export function drawProgram(dice: Dice, id: number, { hasRanges, hasTtls }: Features): Program {
  const key = (): string => dice.pick(...KEYS)
  const span = (): Span => {
    const [from, to] = [key(), key()].toSorted() as [string, string]
    return { ...(dice.chance(0.6) && { from }), ...(from < to && dice.chance(0.6) && { to }) }
  }
  const read = (): Read => {
    if (!hasRanges || dice.chance(0.3)) return dice.chance(0.8) ? { type: 'get', key: key() } : { type: 'follow' }
    if (dice.chance(0.3)) return { type: 'count', span: span() }
    const limit = dice.chance(0.7) && { limit: dice.pick(0, 1, 1, 2, 2, 3, 5) }
    const after = dice.chance(0.2) && { after: key() }
    return { type: 'range', page: { ...span(), ...limit, ...after, reverse: dice.chance(0.5) } }
  }
  const lifetime = (): Lifetime =>
    hasTtls ? dice.pick({}, { ttlSeconds: 60 }, { keepTtl: true }, { keepTtl: true, ttlSeconds: 90 }) : {}
  const writeShare = dice.pick(0, 0.3, 0.5, 0.8)
  const action = (i: number): Action => {
    // The usual shape, and the one that conflicts most.
    if (i === 0 && dice.chance(0.6))
      return { type: 'read', together: dice.subset(KEYS).map((one) => ({ type: 'get', key: one })) }
    if (dice.chance(0.15)) return { type: 'pause', ms: dice.pick(1, 3, 10, 300) }
    if (!dice.chance(writeShare)) return { type: 'read', together: dice.list(1, dice.pick(1, 3), read) }
    if (dice.chance(0.6)) return { type: 'put', key: key(), lifetime: lifetime() }
    return hasRanges && dice.chance(0.6) ? { type: 'deleteRange', span: span() } : { type: 'delete', key: key() }
  }
  const conditionalShare = dice.pick(0, 0, 0.7)
  const instruction = (i: number): Instruction => ({
    ...action(i),
    isConditional: i > 0 && dice.chance(conditionalShare),
  })
  return { id, instructions: dice.list(1, dice.pick(3, 8), instruction), throws: dice.chance(0.2) }
}

/** Makes every write depend on every earlier read. */
const digestOf = (report: Report): number =>
  Array.from(JSON.stringify(report)).reduce((sum, character) => (31 * sum + character.charCodeAt(0)) % 99_991, 0)

const isSkipped = ({ isConditional }: Instruction, report: Report): boolean =>
  isConditional === true && digestOf(report) % 2 === 0

const followedKey = (report: Report): string => KEYS[digestOf(report) % KEYS.length] as string

/** The function catches the errors of its reads, which must not let it commit without them. */
export async function runProgram(
  { id, instructions, throws }: Program,
  tx: Tx,
  table: Table,
  sleep: (ms: number) => Promise<void>,
): Promise<Report> {
  const report = { id, seen: [] as unknown[] }
  const read = async (one: Read): Promise<unknown> => {
    if (one.type === 'range') return tx.range(table, one.page)
    if (one.type === 'count') return tx.count(table, one.span)
    return (await tx.get(table, one.type === 'get' ? one.key : followedKey(report))) ?? null
  }
  for (const next of instructions) {
    if (isSkipped(next, report)) continue
    if (next.type === 'read')
      report.seen.push(await Promise.all(next.together.map(async (one) => read(one).catch(String))))
    else if (next.type === 'put') tx.do(table.op.put(next.key, digestOf(report), next.lifetime))
    else if (next.type === 'delete') tx.do(table.op.delete(next.key))
    else if (next.type === 'deleteRange') tx.do(table.op.deleteRange(next.span))
    else await sleep(next.ms)
  }
  if (throws) throw new Thrown(report)
  return report
}

/** Runs the function alone. */
export function interpret({ id, instructions, throws }: Program, before: Rows): { report: Report; after: Rows } {
  const rows = new Map(before)
  const report = { id, seen: [] as unknown[] }
  const keysIn = ({ from = '', to = 'z' }: Span): string[] =>
    KEYS.filter((key) => rows.has(key) && from <= key && key < to)
  /** A put without a TTL keeps that of a key that the function has read with one, or from its own put. */
  const readKeys = new Set<string>()
  const valueOf = (key: string): number | undefined => {
    const row = rows.get(key)
    if (row !== undefined && (row.ttlSeconds !== undefined || row !== before.get(key))) readKeys.add(key)
    return row?.value
  }
  const read = (one: Read): unknown => {
    if (one.type === 'count') return keysIn(one.span).length
    if (one.type !== 'range') return valueOf(one.type === 'get' ? one.key : followedKey(report)) ?? null
    const { reverse, after, limit } = one.page
    const keys = keysIn(one.page).filter((key) => after === undefined || (reverse ? key < after : key > after))
    return (reverse ? keys.toReversed() : keys).slice(0, limit).map((key) => ({ key, value: valueOf(key) }))
  }
  for (const next of instructions) {
    if (isSkipped(next, report)) continue
    if (next.type === 'read') report.seen.push(next.together.map(read))
    else if (next.type === 'delete') rows.delete(next.key)
    else if (next.type === 'deleteRange') for (const key of keysIn(next.span)) rows.delete(key)
    else if (next.type === 'put') {
      const keepsTtl = next.lifetime.keepTtl ?? (next.lifetime.ttlSeconds === undefined && readKeys.has(next.key))
      const { ttlSeconds } = (keepsTtl ? rows.get(next.key) : undefined) ?? next.lifetime
      rows.set(next.key, { value: digestOf(report), ttlSeconds })
    }
  }
  return { report, after: throws ? before : rows }
}
