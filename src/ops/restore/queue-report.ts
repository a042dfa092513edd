/** Tells the operator what workers will do after a restore, and how to resume them. */
import { count } from '../health/index.ts'
import type { QueueBacklog } from './queue-census.ts'
import type { SpaceBacklog } from './queue-pause.ts'
import type { CommandLine, Reporter } from './settings.ts'

export type QueueReporting = {
  readonly output: Reporter
  readonly commandLine: CommandLine
  readonly isDryRun: boolean
  /** False with `--no-pause-queues`. */
  readonly pausesQueues: boolean
}

const MAX_LISTED = 10

const sum = (queues: readonly QueueBacklog[], field: 'dueJobs' | 'passedDeadlines' | 'dueSchedules'): number =>
  queues.reduce((total, queue) => total + queue[field], 0)

const isBusy = ({ dueJobs, passedDeadlines, dueSchedules }: QueueBacklog): boolean =>
  dueJobs + passedDeadlines + dueSchedules > 0

function describeDue(queues: readonly QueueBacklog[]): string {
  const schedules = sum(queues, 'dueSchedules')
  const due = `${count(sum(queues, 'dueJobs'), 'due job')}, ${count(sum(queues, 'passedDeadlines'), 'passed deadline')}`
  return schedules === 0 ? due : `${due}, ${count(schedules, 'overdue schedule')}`
}

/**
 * Prints the due work of each space and its busiest queues, unless the output is JSON. Returns false, after a warning,
 * if a queue could not be paused.
 */
export function printBacklog(reporting: QueueReporting, spaces: readonly SpaceBacklog[]): boolean {
  const { output, commandLine, isDryRun, pausesQueues } = reporting
  const print = (line: string): void => (output.json ? undefined : output.print(line))
  for (const { space, queues } of spaces.filter((one) => one.queues.length > 0)) {
    print(`${space} has ${count(queues.length, 'queue')}: ${describeDue(queues)}`)
    const busy = queues.filter(isBusy).toSorted((a, b) => b.dueJobs - a.dueJobs)
    for (const one of busy.slice(0, MAX_LISTED))
      print(
        `  ${JSON.stringify(one.queue)}: ${describeDue([one])}${one.pausedBy === 'user' ? '; was paused already' : ''}`,
      )
    if (busy.length > MAX_LISTED) print(`  and ${busy.length - MAX_LISTED} more`)
  }
  const all = spaces.flatMap(({ space, queues }) => queues.map((queue) => ({ space, ...queue })))
  const paused = all.filter(({ pausedBy }) => pausedBy === 'restore').length
  const running = all.filter(({ pausedBy }) => pausedBy === undefined)
  if (paused > 0)
    print(
      `The restore ${isDryRun ? 'would pause' : 'has paused'} ${count(paused, 'queue')}. To resume: ${commandLine('queue resume --restored')}`,
    )
  if (!pausesQueues) return true
  for (const { space, queue } of running)
    output.progress(
      `warning: the queue ${JSON.stringify(queue)} of ${space} cannot be paused, because its key ${JSON.stringify(`${queue}/settings`)} has other data`,
    )
  return running.length === 0
}

/** The field `queues` of a space's JSON output, if it has any. */
export const backlogField = (queues: readonly QueueBacklog[]): { readonly queues?: readonly QueueBacklog[] } =>
  queues.length === 0 ? {} : { queues }
