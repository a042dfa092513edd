/** The key figures of jobs and of the backup. */
import { describeArchive, formatDuration } from '../../src/ops/health/index.ts'
import type { Tone } from './controls.tsx'
import type { Survey } from './survey.ts'
import { compact } from './units.ts'

export type Figure = {
  readonly name: string
  readonly value: string
  readonly note: string
  readonly tone?: Tone | false
}

/** Of all queues, in the last hour. */
export type RecentJobs = { readonly done: number; readonly failed: number }

export function jobsFigure(jobs: RecentJobs | undefined): Figure {
  const name = 'Jobs, last hour'
  if (jobs === undefined) return { name, value: '–', note: '' }
  return {
    name,
    value: `${compact(jobs.done)} done`,
    note: `${compact(jobs.failed)} failed`,
  }
}

export function backupFigure({ archive, lastBackupMs, vitals }: Survey): Figure {
  const name = 'Backup'
  if (archive !== undefined) {
    const tone = archive.isStopped ? 'bad' : archive.isBehind && 'warn'
    return { name, value: 'Continuous', note: describeArchive(archive), tone }
  }
  if (vitals.size === 0) return { name, value: '–', note: '' }
  if (lastBackupMs === 0) return { name, value: 'None', note: 'of the whole store', tone: 'warn' }
  return { name, value: formatDuration(Math.max(1_000, Date.now() - lastBackupMs)), note: 'since the last one' }
}
