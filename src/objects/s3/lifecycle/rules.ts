/**
 * Reads the stored lifecycle rules of a bucket, and says when an object expires by them. `configuration.ts` validates new rules.
 * Source: AWS, "Elements to describe lifecycle actions".
 */
import { excerpt, latin1, ok, utf8, type Result } from '../../../platform/base/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { parseBasicDate } from '../../../protocol/http/index.ts'
import { childOf, readXml, type Element } from '../xml.ts'
import { conditionsOf, isUnreadable, prefixesOf } from './filter.ts'
import { isTrue, parseCount } from '../scalars.ts'

export type LifecycleRule = {
  readonly id: string
  readonly isOn: boolean
  /** The object key prefix that the rule selects, in Latin-1, one character per byte. */
  readonly prefix: string
  /** Exclusive lower and upper bounds on the object size. */
  readonly sizes: readonly [above: number, below: number]
  /** Expiration of current versions: after `days`, or at `dateMs`. */
  readonly days: number | undefined
  readonly dateMs: number | undefined
  /** `ExpiredObjectDeleteMarker`: remove delete markers that have no versions left. */
  readonly expiresMarkers: boolean
  /** Expiration of noncurrent versions: S3's `NoncurrentDays` and `NewerNoncurrentVersions`. */
  readonly noncurrentDays: number | undefined
  readonly newerNoncurrentVersions: number
  readonly uploadDays: number | undefined
}

const MAX_NEWER_NONCURRENT = 100

const invalid = (message: string): Result<never, S3Error> => s3Error('InvalidArgument', message)
const malformed = (message: string): Result<never, S3Error> => s3Error('MalformedXML', message)

export const textOf = (element: Element | undefined, name: string): string | undefined =>
  element === undefined ? undefined : childOf(element, name)?.text.trim()

/**
 * Parses stored lifecycle rules. A rule stored by an older release never selects more objects than it did in that
 * release.
 */
export function storedRules(bytes: Uint8Array): readonly LifecycleRule[] {
  const xml = readXml(bytes)
  return (xml.ok ? xml.value.children : []).flatMap((element) => {
    const rule = ruleOf(element)
    return rule.ok ? [rule.value] : []
  })
}

export function ruleOf(element: Element): Result<LifecycleRule, S3Error> {
  const status = textOf(element, 'Status')
  if (status !== 'Enabled' && status !== 'Disabled')
    return malformed(`The Status of a lifecycle rule must be Enabled or Disabled, not ${excerpt(status ?? '')}.`)
  const above = conditionsOf(element, 'ObjectSizeGreaterThan').map(({ text }) => text.trim())
  const below = conditionsOf(element, 'ObjectSizeLessThan').map(({ text }) => text.trim())
  const expiration = childOf(element, 'Expiration')
  const old = childOf(element, 'NoncurrentVersionExpiration')
  const [days, date] = [textOf(expiration, 'Days'), textOf(expiration, 'Date')]
  const expiresMarkers = isTrue(textOf(expiration, 'ExpiredObjectDeleteMarker'))
  if ([days, date, expiresMarkers || undefined].filter((value) => value !== undefined).length > 1)
    return malformed('An Expiration must have exactly one of Days, a Date, or ExpiredObjectDeleteMarker.')
  const [noncurrentDays, newerNoncurrentVersions] = [
    textOf(old, 'NoncurrentDays'),
    textOf(old, 'NewerNoncurrentVersions'),
  ]
  const uploadDays = textOf(childOf(element, 'AbortIncompleteMultipartUpload'), 'DaysAfterInitiation')
  const numbers = [days, noncurrentDays, newerNoncurrentVersions, uploadDays]
  const areSizes = [...above, ...below].every((size) => parseCount(size) !== undefined)
  if (!areSizes || numbers.some((value) => value !== undefined && !/^\d{1,12}$/.test(value)))
    return malformed('Days and sizes must be whole numbers.')
  if ([days, noncurrentDays, uploadDays].some((value) => value !== undefined && Number(value) === 0))
    return invalid('Days, NoncurrentDays and DaysAfterInitiation must be at least 1, not 0.')
  if (
    newerNoncurrentVersions !== undefined &&
    (Number(newerNoncurrentVersions) < 1 || Number(newerNoncurrentVersions) > MAX_NEWER_NONCURRENT)
  )
    return invalid(`NewerNoncurrentVersions must be a number from 1 to ${MAX_NEWER_NONCURRENT}.`)
  const dateMs = date === undefined ? undefined : dateOf(date)
  if (date !== undefined && dateMs === undefined) return invalid('The Date of an Expiration must be midnight in UTC.')
  const numberOf = (value: string | undefined): number | undefined => (value === undefined ? undefined : Number(value))
  return ok({
    id: textOf(element, 'ID') ?? '',
    isOn: status === 'Enabled' && !isUnreadable(element),
    prefix: latin1(utf8(prefixesOf(element)[0] ?? '')),
    sizes: [Math.max(-1, ...above.map(Number)), Math.min(...below.map(Number))],
    days: numberOf(days),
    dateMs,
    expiresMarkers,
    noncurrentDays: numberOf(noncurrentDays),
    newerNoncurrentVersions: numberOf(newerNoncurrentVersions) ?? 0,
    uploadDays: numberOf(uploadDays),
  })
}

const DAY = /^(\d{4})-(\d\d)-(\d\d)(?:T00:00:00(?:\.0+)?(?:Z|\+00:?00)?)?$/

/** Parses a lifecycle rule's `Date` to Unix milliseconds. Undefined for any time but midnight UTC. */
function dateOf(text: string): number | undefined {
  const [, ...date] = DAY.exec(text) ?? []
  return parseBasicDate(`${date.join('')}T000000Z`)
}

/** A lifecycle expiration time: `days` after `fromMs`, rounded up to midnight UTC. Tests shorten `dayMs`. */
export const expiryMs = (fromMs: number, days: number, dayMs: number): number =>
  Math.ceil((fromMs + days * dayMs) / dayMs) * dayMs

const covers = (
  { isOn, prefix, sizes: [above, below] }: LifecycleRule,
  key: string,
  { sizeBytes }: Pick<ObjectHead, 'sizeBytes'>,
): boolean => isOn && key.startsWith(prefix) && sizeBytes > above && sizeBytes < below

/** The time at which lifecycle rules are evaluated, and the length of a day. */
export type LifecycleTime = { readonly nowMs: number; readonly dayMs: number }

export type Expiry = { readonly atMs: number; readonly rule: LifecycleRule }

/** Returns when a current version expires, and by which rule. The earliest matching rule wins. */
export function expiryOf(
  rules: readonly LifecycleRule[],
  key: string,
  head: Pick<ObjectHead, 'sizeBytes' | 'modifiedMs'>,
  dayMs: number,
): Expiry | undefined {
  let first: Expiry | undefined
  for (const rule of rules) {
    if (!covers(rule, key, head)) continue
    const atMs = rule.days === undefined ? rule.dateMs : expiryMs(head.modifiedMs, rule.days, dayMs)
    if (atMs !== undefined && atMs < (first?.atMs ?? Number.POSITIVE_INFINITY)) first = { atMs, rule }
  }
  return first
}

/** Whether a current version has expired. */
export const hasExpired = (
  rules: readonly LifecycleRule[],
  key: string,
  head: ObjectHead,
  { nowMs, dayMs }: LifecycleTime,
): boolean => nowMs >= (expiryOf(rules, key, head, dayMs)?.atMs ?? Number.POSITIVE_INFINITY)

/** Whether a noncurrent version has expired. `newer` counts the object's newer noncurrent versions. */
export function hasNoncurrentExpired(
  rules: readonly LifecycleRule[],
  { key, head, newer }: { readonly key: string; readonly head: ObjectHead; readonly newer: number },
  { nowMs, dayMs }: LifecycleTime,
): boolean {
  return rules.some(
    (rule) =>
      covers(rule, key, head) &&
      rule.noncurrentDays !== undefined &&
      newer >= rule.newerNoncurrentVersions &&
      nowMs >= expiryMs(head.replacedMs, rule.noncurrentDays, dayMs),
  )
}

/** Whether a delete marker with no remaining versions has expired. */
export function hasMarkerExpired(
  rules: readonly LifecycleRule[],
  key: string,
  head: ObjectHead,
  time: LifecycleTime,
): boolean {
  const isNeedless = rules.some((rule) => rule.isOn && rule.expiresMarkers && key.startsWith(rule.prefix))
  return isNeedless || hasExpired(rules, key, { ...head, sizeBytes: 1 }, time)
}

export const hasSizeFilter = ({ sizes: [above, below] }: LifecycleRule): boolean => above >= 0 || Number.isFinite(below)

/** After how many days a rule aborts incomplete uploads. An upload has no size yet, so a size filter selects none. */
export const abortDaysOf = (rule: LifecycleRule): number | undefined =>
  rule.isOn && !hasSizeFilter(rule) ? rule.uploadDays : undefined
