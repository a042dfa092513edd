/** Reads and rewrites a job's metadata, `about/ID`. Clients write it, so it is untrusted. */
import { fromLatin1, latin1, memoizeRecent, utf8 } from '../../../platform/base/index.ts'
import type { JobDefaults } from '../../../protocol/wire/index.ts'
import { DEFAULT_NAMES, escapeGroup, isGroupName, isJobMetadata } from '../../../protocol/wire/index.ts'
import { isPlainAttempt, jsonObjectIn } from '../../../protocol/wire/index.ts'
import { storedLayout, storedValue } from '../version-encoding.ts'

/** The record of a job without options, as clients write it. Old log entries are replayed, so it must never change. */
const BUILT_IN = { attempts: 10, backoffMs: 1_000, backoffFactor: 2, writes: 0 } as const

/** The largest time that fits a key under `due/`. */
const MAX_TIME_MS = 10 ** 15

/** `JSON.stringify` recurses. Much deeper metadata would overflow the stack, on every replica and at every replay. */
const MAX_REWRITTEN_DEPTH = 32

function isWithinDepth(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return true
  return depth > 0 && Object.values(value).every((inner) => isWithinDepth(inner, depth - 1))
}

/** Most jobs of a queue have the same options. */
const MAX_CACHED_RECORDS = 100
const MAX_CACHED_RECORD_BYTES = 512

/** The record of a plain job at its first attempt. */
export const firstRecord = (defaults: JobDefaults | undefined): Uint8Array =>
  utf8(JSON.stringify({ ...BUILT_IN, ...defaults }))

/** Tests the text of stored metadata, which is much cheaper than parsing it. A JSON escape could spell any word. */
export function mentions(about: Uint8Array, words: RegExp): boolean {
  const { valueFrom, valueEnd } = storedLayout(about)
  return valueEnd > valueFrom && words.test(latin1(about, valueEnd, valueFrom))
}

const MAY_HAVE_TIME = /atMs|\\/

/** The job's earliest start time. */
export function notBefore(about: Uint8Array | undefined): number {
  if (about === undefined || !mentions(about, MAY_HAVE_TIME)) return 0
  const atMs = jsonObjectIn(storedValue(about))?.['atMs']
  return typeof atMs === 'number' && atMs < MAX_TIME_MS ? atMs : 0
}

/** Whether the job has no options, and its next claim is its first attempt. */
export function isPlainRecord(about: Uint8Array): boolean {
  const fields = jsonObjectIn(storedValue(about))
  if (!isJobMetadata(fields)) return false
  return isPlainAttempt(fields, storedLayout(about).version + 1 - (fields['writes'] as number))
}

/** The job's group as it appears in keys, and whether the job has a slot of it. Undefined if it has no group. */
export function groupIn(
  about: Uint8Array | undefined,
): { readonly group: Uint8Array; readonly hasSlot: boolean } | undefined {
  const fields = about && jsonObjectIn(storedValue(about))
  if (!isJobMetadata(fields) || !isGroupName(fields['group'])) return undefined
  return { group: utf8(escapeGroup(fields['group'])), hasSlot: fields['slot'] === true }
}

/**
 * The record after a claim, or undefined if it stays as it is. A grouped job takes its slot. At the first attempt, the
 * options that the producer listed in `fromDefaults` get the queue's defaults.
 */
export function claimedRecord(about: Uint8Array, defaults: JobDefaults | undefined): Uint8Array | undefined {
  const fields = jsonObjectIn(storedValue(about))
  if (!isJobMetadata(fields) || !isWithinDepth(fields, MAX_REWRITTEN_DEPTH)) return undefined
  const takesSlot = isGroupName(fields['group']) && fields['slot'] !== true
  if (fields['fromDefaults'] === undefined && !takesSlot) return undefined
  const isFirstAttempt = storedLayout(about).version <= (fields['writes'] as number)
  return utf8(
    JSON.stringify({
      ...withDefaults(fields, isFirstAttempt ? defaults : undefined),
      ...(takesSlot && { slot: true }),
    }),
  )
}

type Fields = Readonly<Record<string, unknown>>

function withDefaults({ fromDefaults, ...rest }: Fields, defaults: JobDefaults | undefined): Fields {
  const listed: readonly unknown[] = Array.isArray(fromDefaults) ? fromDefaults : []
  const bound = DEFAULT_NAMES.filter((name) => listed.includes(name) && defaults?.[name] !== undefined)
  return { ...rest, ...Object.fromEntries(bound.map((name) => [name, defaults?.[name]])) }
}

/** A packed job's record during its first attempt, and whether the job would have another. */
export type StartedRecord = { readonly record: Uint8Array; readonly hasRetries: boolean }

/** Unpacking writes a record as version 1, so `writes: 0` counts the attempt. `flow` is absent without flow control. */
export function startedRecord(
  record: Uint8Array,
  flow: { readonly defaults: JobDefaults | undefined } | undefined,
): StartedRecord {
  if (flow !== undefined || record.length > MAX_CACHED_RECORD_BYTES) return start(record, flow)
  const cached = startWithoutFlow(latin1(record))
  if (cached === undefined) return { record, hasRetries: false }
  // A batch's table has one entry for each distinct array, so sharing this one would change the stored bytes.
  return { record: cached.record.slice(), hasRetries: cached.hasRetries }
}

/** Undefined for a record that stays as it is. */
const startWithoutFlow = memoizeRecent(MAX_CACHED_RECORDS, (text: string) => {
  const record = fromLatin1(text)
  const started = start(record, undefined)
  return started.record === record ? undefined : started
})

function start(record: Uint8Array, flow: { readonly defaults: JobDefaults | undefined } | undefined): StartedRecord {
  const fields = jsonObjectIn(record)
  if (!isJobMetadata(fields) || !isWithinDepth(fields, MAX_REWRITTEN_DEPTH)) return { record, hasRetries: false }
  const bound = flow === undefined ? fields : withDefaults(fields, flow.defaults)
  return { record: utf8(JSON.stringify({ ...bound, writes: 0 })), hasRetries: (bound['attempts'] as number) > 1 }
}

/** The same for a job of a grouped segment, which takes a slot of its group. */
export function slottedRecord(record: Uint8Array, defaults: JobDefaults | undefined): Uint8Array {
  const fields = jsonObjectIn(record)
  if (!isJobMetadata(fields) || !isWithinDepth(fields, MAX_REWRITTEN_DEPTH)) return record
  return utf8(JSON.stringify({ ...withDefaults(fields, defaults), writes: 0, slot: true }))
}

/** What a push without options would store. */
const NO_OPTIONS = JSON.stringify({ ...BUILT_IN, writes: 1, fromDefaults: DEFAULT_NAMES })

/** A packed job's record once the job is due. Undefined if its delay was its only option. */
export function dueRecord(record: Uint8Array): Uint8Array | undefined {
  const { atMs: _atMs, ...fields } = jsonObjectIn(record) ?? {}
  if (!isJobMetadata(fields) || !isWithinDepth(fields, MAX_REWRITTEN_DEPTH)) return undefined
  const json = JSON.stringify(fields)
  return json === NO_OPTIONS ? undefined : utf8(json)
}

/** Takes back the attempt of a `startedRecord`. */
export function releasedRecord(record: Uint8Array): Uint8Array {
  const fields = jsonObjectIn(record)
  if (!isJobMetadata(fields) || !isWithinDepth(fields, MAX_REWRITTEN_DEPTH)) return record
  return utf8(JSON.stringify({ ...fields, writes: 1 }))
}
