/** Translates a job in Redis into the job of a queue that BullMQ keeps in Skein (`--backend`). Pure. */
import { strictText, text, utf8 } from '../../platform/base/index.ts'
import type { ImportedJob } from '../../client/bullmq/index.ts'
import { hasCustomId, parseJson, type Unmovable } from './bullmq-job.ts'
import type { BullmqJob, JobHistory } from './bullmq-queue.ts'
import { MAX_REQUEST_BYTES, tooLarge } from './common.ts'

type Translated = { readonly type: 'job'; readonly imported: ImportedJob; readonly isIdChosen: boolean }

const unmovable = (reason: string): Unmovable => ({ type: 'unmovable', reason })

export function translateRecord(job: BullmqJob, history: JobHistory): Translated | Unmovable {
  const field = (name: string): string | undefined => {
    const bytes = job.fields.get(name)
    return bytes === undefined ? undefined : text(bytes)
  }
  if (job.sizeBytes > MAX_REQUEST_BYTES) return unmovable(tooLarge(`${job.sizeBytes} bytes`))
  if (job.hasChildren || job.fields.has('parentKey')) return unmovable('it is part of a flow, and flows are not moved')
  if (job.fields.has('gid')) return unmovable('it is in a group of BullMQ Pro')
  const json = strictText(job.fields.get('data') ?? utf8(''))
  const data = json === undefined ? undefined : parseJson(json || '{}')
  const opts = parseJson(field('opts') ?? '{}')
  if (data === undefined) return unmovable('its data is not JSON')
  if (typeof opts !== 'object' || opts === null) return unmovable('its options are not JSON')

  const record: ImportedJob['record'] = {
    name: field('name') ?? '',
    data,
    opts: expandOptions(opts as Readonly<Record<string, unknown>>),
    timestamp: Number(field('timestamp') ?? 0),
    delay: Number(history.delay ?? 0),
    priority: Number(field('priority') ?? 0),
    progress: parseJson(history.progress ?? '0') as ImportedJob['record']['progress'],
    attemptsMade: Number(field('atm') ?? field('attemptsMade') ?? 0),
    attemptsStarted: Number(history.attemptsStarted ?? 0),
    stalledCounter: Number(field('stc') ?? field('stalledCounter') ?? 0),
    failedReason: history.failedReason,
    stacktrace: history.stacktrace,
    deferredFailure: field('defa'),
    deduplicationId: field('deid'),
  }
  const imported = { id: job.id, record, dueMs: job.dueMs, deduplicatesMs: history.deduplicatesMs }
  return { type: 'job', imported, isIdChosen: hasCustomId(job, opts) }
}

/** Redis stores some options under short names. A scheduler stays there, so its job loses the link to it. */
export function expandOptions({
  de,
  kl,
  tm,
  omc,
  repeat: _repeat,
  ...others
}: Readonly<Record<string, unknown>>): object {
  return {
    ...others,
    ...(de !== undefined && { deduplication: de }),
    ...(kl !== undefined && { keepLogs: kl }),
    ...((tm ?? omc) !== undefined && { telemetry: { metadata: tm, omitContext: omc } }),
  }
}
