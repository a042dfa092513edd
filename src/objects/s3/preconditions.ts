/**
 * Evaluates HTTP preconditions (`if-match` etc.) and ranges against an object's metadata. For writes this is only an
 * early check: the transaction repeats it. Source: RFC 9110 sections 13.2.2 and 14.
 */
import { err, ok, PHRASE, type Result } from '../../platform/base/index.ts'
import type { S3Request } from './request.ts'
import { s3Error, type S3Error } from './errors.ts'
import { parseHttpDate } from '../../protocol/http/index.ts'
import type { ObjectHead } from '../metadata/index.ts'

const FAILED = s3Error('PreconditionFailed', 'At least one of the conditions of the request does not hold.')

/** Whether an ETag list such as `"a", W/"b"`, or `*`, matches the object. */
export function matchesEtag(list: string, etag: string | undefined): boolean {
  const tags = list.split(',').map((tag) => tag.trim().replace(/^W\//, '').replaceAll('"', ''))
  return etag !== undefined && (tags.includes('*') || tags.includes(etag))
}

/** HTTP dates have a resolution of one second. */
const seconds = (ms: number): number => Math.floor(ms / 1000)

/**
 * Evaluates a read's preconditions, such as `if-match`. For a copy's source, `headerPrefix` is `x-amz-copy-source-`.
 */
export function checkReadPreconditions(
  { fields }: Pick<S3Request, 'fields'>,
  { etag, modifiedMs }: ObjectHead,
  headerPrefix: string = '',
): Result<'changed' | 'not changed', S3Error> {
  const find = (name: string): string | undefined => fields.get(`${headerPrefix}${name}`)
  const date = (name: string): number | undefined => parseHttpDate(find(name) ?? '')
  const [match, noneMatch] = [find('if-match'), find('if-none-match')]
  const [since, until] = [date('if-modified-since'), date('if-unmodified-since')]
  if (match !== undefined && !matchesEtag(match, etag)) return FAILED
  if (match === undefined && until !== undefined && seconds(modifiedMs) > seconds(until)) return FAILED
  const isSame =
    noneMatch === undefined
      ? since !== undefined && seconds(modifiedMs) <= seconds(since)
      : matchesEtag(noneMatch, etag)
  return ok(isSame ? 'not changed' : 'changed')
}

/** Evaluates a write's preconditions against `current`, the object that it would replace. */
export function checkWritePreconditions(
  { fields }: Pick<S3Request, 'fields'>,
  current: ObjectHead | undefined,
): Result<void, S3Error> {
  const [match, noneMatch] = [fields.get('if-match'), fields.get('if-none-match')]
  if (match !== undefined && current === undefined) return s3Error('NoSuchKey', PHRASE.noObject)
  if (match !== undefined && !matchesEtag(match, current?.etag)) return FAILED
  if (noneMatch !== undefined && matchesEtag(noneMatch, current?.etag)) return FAILED
  return ok()
}

export const isConditional = ({ fields }: Pick<S3Request, 'fields'>): boolean =>
  fields.has('if-match') || fields.has('if-none-match')

/** Evaluates `If-Range`: returns false if the object has changed, so that it must be sent in full. */
export function wantsRange({ fields }: Pick<S3Request, 'fields'>, { etag, modifiedMs }: ObjectHead): boolean {
  const validator = fields.get('if-range')?.trim()
  if (validator === undefined) return true
  const date = parseHttpDate(validator)
  // `If-Range` needs a strong comparison: a weak ETag does not imply identical bytes.
  return date === undefined ? validator.replace(/^"(.*)"$/, '$1') === etag : seconds(date) === seconds(modifiedMs)
}

export type ByteRange = { readonly from: number; readonly to: number }

/**
 * Parses a `Range` header. Returns undefined (the whole object) for anything but a single range, and for a suffix range
 * on an empty object.
 */
export function parseRange(range: string | undefined, sizeBytes: number): Result<ByteRange | undefined, S3Error> {
  // Clients write "to the end" as their largest integer. It loses precision only far beyond any object's size.
  const [, first = '', last = ''] = /^bytes= *(\d*)-(\d*)$/i.exec(range ?? '') ?? []
  if (first === '' && last === '') return ok(undefined)
  if (first === '') {
    if (Number(last) === 0) return unsatisfiable(sizeBytes)
    return ok(sizeBytes === 0 ? undefined : { from: Math.max(0, sizeBytes - Number(last)), to: sizeBytes })
  }
  if (last !== '' && Number(last) < Number(first)) return ok(undefined)
  if (Number(first) >= sizeBytes) return unsatisfiable(sizeBytes)
  return ok({ from: Number(first), to: last === '' ? sizeBytes : Math.min(sizeBytes, Number(last) + 1) })
}

function unsatisfiable(sizeBytes: number): Result<never, S3Error> {
  const message = `The object has ${sizeBytes} bytes, and the range begins after them.`
  return err({ code: 'InvalidRange', message, fields: [['content-range', `bytes */${sizeBytes}`]] })
}
