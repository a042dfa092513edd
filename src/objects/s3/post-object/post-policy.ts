/**
 * The POST policy: the signed document that limits what a form may upload. A condition that cannot be understood makes
 * the whole policy invalid. Source: AWS, "Creating a POST Policy".
 */
import { EMPTY, fromBase64, latin1, ok, utf8, type Result } from '../../../platform/base/index.ts'
import { parseBasicDate } from '../../../protocol/http/index.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { isJsonObject, readJsonObject, unknownMember } from '../json.ts'
import { decodeKey } from '../request.ts'

/** `field` is lower-case. It and `value` are Latin-1, like the form's fields. */
type FieldCondition = { readonly type: 'eq' | 'starts-with'; readonly field: string; readonly value: string }
type Condition =
  | FieldCondition
  | { readonly type: 'content-length-range'; readonly minBytes: number; readonly maxBytes: number }

export type PostPolicy = {
  readonly expiresMs: number
  readonly conditions: readonly FieldCondition[]
  /** The intersection of all `content-length-range` conditions. */
  readonly minBytes: number
  readonly maxBytes: number
}

const invalid = (reason: string): Result<never, S3Error> =>
  s3Error('InvalidPolicyDocument', `Invalid Policy: ${reason}.`)
const denied = (reason: string): Result<never, S3Error> =>
  s3Error('AccessDenied', `Invalid according to Policy: ${reason}.`)

export const EXPIRED: Result<never, S3Error> = denied('Policy expired')

export function parsePostPolicy(base64: string): Result<PostPolicy, S3Error> {
  const policy = readJsonObject(fromBase64(base64.replaceAll(/[\r\n]/g, '')) ?? EMPTY)
  if (policy === undefined) return invalid('it must be a JSON object without duplicates, in base64')
  const unknown = unknownMember(policy, ['expiration', 'conditions'])
  if (unknown !== undefined) return invalid(`the element ${JSON.stringify(unknown)} is unknown`)
  const expiresMs = parseExpiration(policy['expiration'])
  if (expiresMs === undefined) return invalid('it needs an expiration such as 2030-01-01T12:00:00Z')
  const listed = policy['conditions']
  if (!Array.isArray(listed)) return invalid('it needs a list of conditions')
  const conditions: FieldCondition[] = []
  let minBytes = 0
  let maxBytes = Number.POSITIVE_INFINITY
  for (const entry of listed)
    for (const condition of conditionsIn(entry)) {
      if (condition === undefined) return invalid(`the condition ${JSON.stringify(entry)} is not valid`)
      if (condition.type === 'content-length-range') {
        minBytes = Math.max(minBytes, condition.minBytes)
        maxBytes = Math.min(maxBytes, condition.maxBytes)
      } else conditions.push(condition)
    }
  return ok({ expiresMs, conditions, minBytes, maxBytes })
}

function parseExpiration(value: unknown): number | undefined {
  const found =
    typeof value === 'string'
      ? /^(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(\.\d+)?(?:Z|([+-])([01]\d):?([0-5]\d))$/.exec(value)
      : null
  const [, time = '', fraction = '0', sign, hours = '0', minutes = '0'] = found ?? []
  const wholeMs = parseBasicDate(`${time.replaceAll(/[-:]/g, '')}Z`)
  const offsetMs = (sign === '-' ? -1 : 1) * (Number(hours) * 60 + Number(minutes)) * 60_000
  return wholeMs === undefined ? undefined : wholeMs + Number(fraction) * 1000 - offsetMs
}

/** Parses one entry of `conditions`. An invalid condition is undefined. `{ "a": "b" }` means `["eq", "$a", "b"]`. */
function conditionsIn(entry: unknown): readonly (Condition | undefined)[] {
  const pairs = isJsonObject(entry) ? Object.entries(entry) : []
  if (pairs.length > 0) return pairs.map(([name, value]) => conditionOf('eq', `$${name}`, value))
  const isTriple = Array.isArray(entry) && entry.length === 3 && typeof entry[0] === 'string'
  return [isTriple ? conditionOf(entry[0].toLowerCase(), entry[1], entry[2]) : undefined]
}

function conditionOf(type: string, first: unknown, second: unknown): Condition | undefined {
  const [subject, operand] = [scalarOf(first), scalarOf(second)]
  if (subject === undefined || operand === undefined) return undefined
  if (type === 'content-length-range') {
    // A limit such as `0.1 * 1024 * 1024` has a fraction. Rounding inwards admits the same sizes.
    const areSizes = [subject, operand].every((size) => /^\d+(?:\.\d+)?(?:e[+-]?\d+)?$/i.test(size))
    const [minBytes, maxBytes] = [Math.ceil(Number(subject)), Math.floor(Number(operand))]
    return areSizes && minBytes <= maxBytes ? { type, minBytes, maxBytes } : undefined
  }
  if ((type !== 'eq' && type !== 'starts-with') || !subject.startsWith('$')) return undefined
  return { type, field: latin1(utf8(subject.slice(1).toLowerCase())), value: latin1(utf8(operand)) }
}

/** SDKs write numbers with and without quotes. */
const scalarOf = (value: unknown): string | undefined =>
  typeof value === 'string' || typeof value === 'number' ? String(value) : undefined

/** The fields that need no condition. */
const EXEMPT = /^(?:policy$|x-amz-signature$|x-ignore-)/

/** Checks that every condition holds, and that every field has one. A missing field counts as empty. */
export function checkFields({ conditions }: PostPolicy, fields: ReadonlyMap<string, string>): Result<void, S3Error> {
  const failed = conditions.find((condition) => !holds(condition, fields.get(condition.field) ?? ''))
  if (failed !== undefined) {
    const shown = JSON.stringify([failed.type, `$${failed.field}`, failed.value])
    return denied(`Policy Condition failed: ${decodeKey(shown)}`)
  }
  const covered = new Set(conditions.map(({ field }) => field))
  const extra = Array.from(fields.keys()).filter((name) => !covered.has(name) && !EXEMPT.test(name))
  return extra.length === 0 ? ok() : denied(`Extra input fields: ${decodeKey(extra.join(', '))}`)
}

function holds({ type, field, value }: FieldCondition, submitted: string): boolean {
  if (type === 'eq') return submitted === value
  // Browsers use the last of several content types, so `image/png, text/html` must not pass as an image.
  const all = field === 'content-type' ? submitted.split(',').map((item) => item.trim()) : [submitted]
  return all.every((item) => item.startsWith(value))
}
