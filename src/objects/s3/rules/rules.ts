/**
 * Reads the stored lifecycle rules of a bucket, and says when an object expires by them. `configuration.ts` validates new rules.
 * Source: AWS, "Elements to describe lifecycle actions".
 */
import type { Result } from '../../../platform/base/index.ts'
import { latin1, ok, utf8 } from '../../../platform/base/index.ts'
import type { ObjectHead } from '../../metadata/index.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import { parseBasicDate } from '../times.ts'
import type { Element } from '../xml.ts'
import { childOf, readXml } from '../xml.ts'
import { conditionsOf, isUnreadable, prefixesOf } from './filter.ts'

export type Rule = {
  readonly id: string
  readonly isOn: boolean
  /** Latin-1, one character per byte. */
  readonly prefix: string
  /** Exclusive lower and upper bounds on the object size. */
  readonly sizes: readonly [above: number, below: number]
  /** Expiration of current versions: after `days`, or at `dateMs`. */
  readonly days: number | undefined
  readonly dateMs: number | undefined
  /** `ExpiredObjectDeleteMarker`: remove delete markers that have no versions left. */
  readonly endsMarkers: boolean
  /** `NoncurrentDays` and `NewerNoncurrentVersions`. */
  readonly oldDays: number | undefined
  readonly mostOld: number
  readonly uploadDays: number | undefined
}

const MOST_KEPT = 100

const invalid = (message: string): Result<never, Problem> => problem('InvalidArgument', message)
const malformed = (message: string): Result<never, Problem> => problem('MalformedXML', message)

export const textOf = (element: Element | undefined, name: string): string | undefined =>
  element === undefined ? undefined : childOf(element, name)?.text.trim()

/** Parses stored lifecycle rules. A rule stored by an older release never selects more than it did there. */
export function storedRules(bytes: Uint8Array): readonly Rule[] {
  const xml = readXml(bytes)
  return (xml.ok ? xml.value.children : []).flatMap((element) => {
    const rule = ruleOf(element)
    return rule.ok ? [rule.value] : []
  })
}

export function ruleOf(element: Element): Result<Rule, Problem> {
  const status = textOf(element, 'Status')
  if (status !== 'Enabled' && status !== 'Disabled') return malformed('The status of a rule is Enabled or Disabled.')
  const above = conditionsOf(element, 'ObjectSizeGreaterThan').map(({ text }) => text.trim())
  const below = conditionsOf(element, 'ObjectSizeLessThan').map(({ text }) => text.trim())
  const expiration = childOf(element, 'Expiration')
  const old = childOf(element, 'NoncurrentVersionExpiration')
  const [days, date] = [textOf(expiration, 'Days'), textOf(expiration, 'Date')]
  const endsMarkers = textOf(expiration, 'ExpiredObjectDeleteMarker') === 'true'
  if ([days, date, endsMarkers || undefined].filter((one) => one !== undefined).length > 1)
    return malformed('An Expiration has either Days, a Date, or ExpiredObjectDeleteMarker.')
  const [oldDays, mostOld] = [textOf(old, 'NoncurrentDays'), textOf(old, 'NewerNoncurrentVersions')]
  const uploadDays = textOf(childOf(element, 'AbortIncompleteMultipartUpload'), 'DaysAfterInitiation')
  const numbers = [...above, ...below, days, oldDays, mostOld, uploadDays]
  if (numbers.some((one) => one !== undefined && !/^\d{1,12}$/.test(one)))
    return malformed('Days and sizes must be whole numbers.')
  if ([days, oldDays, uploadDays].some((one) => one !== undefined && Number(one) === 0))
    return invalid('Rules count at least one day.')
  if (mostOld !== undefined && (Number(mostOld) < 1 || Number(mostOld) > MOST_KEPT))
    return invalid(`NewerNoncurrentVersions is a number from 1 to ${MOST_KEPT}.`)
  const dateMs = date === undefined ? undefined : dateOf(date)
  if (date !== undefined && dateMs === undefined) return invalid('The date must be midnight in UTC.')
  const numberOf = (one: string | undefined): number | undefined => (one === undefined ? undefined : Number(one))
  return ok({
    id: textOf(element, 'ID') ?? '',
    isOn: status === 'Enabled' && !isUnreadable(element),
    prefix: latin1(utf8(prefixesOf(element)[0] ?? '')),
    sizes: [Math.max(-1, ...above.map(Number)), Math.min(...below.map(Number))],
    days: numberOf(days),
    dateMs,
    endsMarkers,
    oldDays: numberOf(oldDays),
    mostOld: numberOf(mostOld) ?? 0,
    uploadDays: numberOf(uploadDays),
  })
}

const DAY = /^(\d{4})-(\d\d)-(\d\d)(?:T00:00:00(?:\.0+)?(?:Z|\+00:?00)?)?$/

/** Returns undefined for any time but midnight in UTC. */
function dateOf(text: string): number | undefined {
  const [, ...date] = DAY.exec(text) ?? []
  return parseBasicDate(`${date.join('')}T000000Z`)
}

/** Expiration time: `days` later, rounded up to midnight UTC. Tests shorten `dayMs`. */
export const endMs = (fromMs: number, days: number, dayMs: number): number =>
  Math.ceil((fromMs + days * dayMs) / dayMs) * dayMs

const covers = (
  { isOn, prefix, sizes: [above, below] }: Rule,
  key: string,
  { sizeBytes }: Pick<ObjectHead, 'sizeBytes'>,
): boolean => isOn && key.startsWith(prefix) && sizeBytes > above && sizeBytes < below

/** The time at which lifecycle rules are evaluated, and the length of a day. */
export type Moment = { readonly nowMs: number; readonly dayMs: number }

export type End = { readonly atMs: number; readonly rule: Rule }

/** Returns when a current version expires, and by which rule. The earliest matching rule wins. */
export function endOf(
  rules: readonly Rule[],
  key: string,
  head: Pick<ObjectHead, 'sizeBytes' | 'modifiedMs'>,
  dayMs: number,
): End | undefined {
  let first: End | undefined
  for (const rule of rules) {
    if (!covers(rule, key, head)) continue
    const atMs = rule.days === undefined ? rule.dateMs : endMs(head.modifiedMs, rule.days, dayMs)
    if (atMs !== undefined && atMs < (first?.atMs ?? Number.POSITIVE_INFINITY)) first = { atMs, rule }
  }
  return first
}

/** Whether a current version has expired. */
export const hasEnded = (rules: readonly Rule[], key: string, head: ObjectHead, { nowMs, dayMs }: Moment): boolean =>
  nowMs >= (endOf(rules, key, head, dayMs)?.atMs ?? Number.POSITIVE_INFINITY)

/** Whether a noncurrent version has expired. `newer` counts the object's newer noncurrent versions. */
export function hasOldEnded(
  rules: readonly Rule[],
  { key, head, newer }: { readonly key: string; readonly head: ObjectHead; readonly newer: number },
  { nowMs, dayMs }: Moment,
): boolean {
  return rules.some(
    (rule) =>
      covers(rule, key, head) &&
      rule.oldDays !== undefined &&
      newer >= rule.mostOld &&
      nowMs >= endMs(head.replacedMs, rule.oldDays, dayMs),
  )
}

/** Whether a delete marker with no remaining versions has expired. */
export function hasMarkerEnded(rules: readonly Rule[], key: string, head: ObjectHead, moment: Moment): boolean {
  const isNeedless = rules.some((rule) => rule.isOn && rule.endsMarkers && key.startsWith(rule.prefix))
  return isNeedless || hasEnded(rules, key, { ...head, sizeBytes: 1 }, moment)
}

export const hasSizeFilter = ({ sizes: [above, below] }: Rule): boolean => above >= 0 || Number.isFinite(below)

/** After how many days a rule aborts incomplete uploads. An upload has no size yet, so a size filter selects none. */
export const abortDaysOf = (rule: Rule): number | undefined =>
  rule.isOn && !hasSizeFilter(rule) ? rule.uploadDays : undefined
