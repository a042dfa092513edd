/**
 * Deferred starts. Writing a job's lock and its `active` event would cost a quick job a third transaction, so the mark of
 * its claim stands in for them. Every client reads such a claim as a lock, and the job's next write includes the start.
 */
import type { JobRecord, Lock } from './record.ts'

export type Start = { readonly lock: Lock; readonly processedOn: number; readonly processedBy?: string | undefined }

/** The tokens of a worker with a processor: its id and a counter. Those of `getNextJob` are the application's. */
const PROCESSOR_TOKEN = /^([\da-f-]{36}):\d+$/
const START_MARK = /^start:([^:]+):([^:]+):([^:]+):/

export const workerIdIn = (token: string): string | undefined => PROCESSOR_TOKEN.exec(token)?.[1]

/** The jobs of one `take` share its mark, so the lock in a mark is for every token of that worker. */
const anyTokenOf = (workerId: string): string => `${workerId}:*`

export function isHolder(token: string, lock: Lock): boolean {
  if (lock.token === token) return true
  const workerId = workerIdIn(token)
  return workerId !== undefined && lock.token === anyTokenOf(workerId)
}

/** The beginning of a mark. */
export const startMark = (workerId: string, processedOn: number, untilMs: number): string =>
  `start:${workerId}:${processedOn}:${untilMs}:`

/** `claim` is the revision of the claim that has this value. */
export function startIn(value: string, claim: number): Start | undefined {
  const [, workerId, processedOn, untilMs] = START_MARK.exec(value) ?? []
  if (workerId === undefined) return undefined
  return { lock: { token: anyTokenOf(workerId), untilMs: Number(untilMs), claim }, processedOn: Number(processedOn) }
}

export const withStart = (record: JobRecord, { lock, processedOn, processedBy }: Start): JobRecord => ({
  ...record,
  lock,
  processedOn,
  processedBy: processedBy ?? record.processedBy,
  attemptsStarted: (record.attemptsStarted ?? 0) + 1,
})
