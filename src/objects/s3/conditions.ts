/**
 * Evaluates HTTP preconditions (`if-match` etc.) and ranges against an object's head. For writes this is only an early
 * check: the transaction repeats it. Source: RFC 9110 sections 13.2.2 and 14.
 */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Ask } from './ask.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import { parseHttpDate } from './times.ts'
import type { ObjectHead } from '../metadata/index.ts'

const FAILED = problem('PreconditionFailed', 'At least one of the conditions of the request does not hold.')

/** Whether an ETag list such as `"a", W/"b"`, or `*`, matches the object. */
export function names(list: string, etag: string | undefined): boolean {
  const tags = list.split(',').map((tag) => tag.trim().replace(/^W\//, '').replaceAll('"', ''))
  return etag !== undefined && (tags.includes('*') || tags.includes(etag))
}

/** HTTP dates have a resolution of one second. */
const seconds = (ms: number): number => Math.floor(ms / 1000)

/** Evaluates a read's preconditions. `copying` is the header prefix for conditions on a copy source. */
export function judgeRead(
  { fields }: Pick<Ask, 'fields'>,
  { etag, modifiedMs }: ObjectHead,
  copying: string = '',
): Result<'changed' | 'not changed', Problem> {
  const find = (name: string): string | undefined => fields.get(`${copying}${name}`)
  const date = (name: string): number | undefined => parseHttpDate(find(name) ?? '')
  const [match, noneMatch] = [find('if-match'), find('if-none-match')]
  const [since, until] = [date('if-modified-since'), date('if-unmodified-since')]
  if (match !== undefined && !names(match, etag)) return FAILED
  if (match === undefined && until !== undefined && seconds(modifiedMs) > seconds(until)) return FAILED
  const isSame =
    noneMatch === undefined ? since !== undefined && seconds(modifiedMs) <= seconds(since) : names(noneMatch, etag)
  return ok(isSame ? 'not changed' : 'changed')
}

/** Evaluates a write's preconditions against `current`, the object that it would replace. */
export function judgeWrite({ fields }: Pick<Ask, 'fields'>, current: ObjectHead | undefined): Result<void, Problem> {
  const [match, noneMatch] = [fields.get('if-match'), fields.get('if-none-match')]
  if (match !== undefined && current === undefined) return problem('NoSuchKey', 'The object does not exist.')
  if (match !== undefined && !names(match, current?.etag)) return FAILED
  if (noneMatch !== undefined && names(noneMatch, current?.etag)) return FAILED
  return ok()
}

export const isConditional = ({ fields }: Pick<Ask, 'fields'>): boolean =>
  fields.has('if-match') || fields.has('if-none-match')

/** Evaluates `If-Range`: returns false if the object has changed, so that it must be sent in full. */
export function wantsRange({ fields }: Pick<Ask, 'fields'>, { etag, modifiedMs }: ObjectHead): boolean {
  const validator = fields.get('if-range')?.trim()
  if (validator === undefined) return true
  const date = parseHttpDate(validator)
  // `If-Range` needs a strong comparison: a weak ETag does not imply identical bytes.
  return date === undefined ? validator.replace(/^"(.*)"$/, '$1') === etag : seconds(date) === seconds(modifiedMs)
}

export type Slice = { readonly from: number; readonly to: number }

/**
 * Parses a `Range` header. Returns undefined (the whole object) for anything but a single range, and for a suffix range
 * on an empty object.
 */
export function sliceOf(range: string | undefined, sizeBytes: number): Result<Slice | undefined, Problem> {
  const [, first = '', last = ''] = /^bytes=(\d{0,15})-(\d{0,15})$/.exec(range ?? '') ?? []
  if (first === '' && last === '') return ok(undefined)
  if (first === '') {
    if (Number(last) === 0) return outside(sizeBytes)
    return ok(sizeBytes === 0 ? undefined : { from: Math.max(0, sizeBytes - Number(last)), to: sizeBytes })
  }
  if (last !== '' && Number(last) < Number(first)) return ok(undefined)
  if (Number(first) >= sizeBytes) return outside(sizeBytes)
  return ok({ from: Number(first), to: last === '' ? sizeBytes : Math.min(sizeBytes, Number(last) + 1) })
}

function outside(sizeBytes: number): Result<never, Problem> {
  return problem('InvalidRange', `The object has ${sizeBytes} bytes, and the range begins behind them.`)
}
