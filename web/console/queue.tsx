/** One queue: its activity, a tab per job state, its largest groups, job lookup, and an operator's actions. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { text, utf8 } from '../../src/platform/base/index.ts'
import { codecs, describeFlow, WAIT_REASONS } from '../../src/client/index.ts'
import { Action } from './action.tsx'
import { Command } from './command.tsx'
import { Badge, Breadcrumbs } from './controls.tsx'
import { DeadJobs } from './dead-jobs.tsx'
import { JobList } from './job-list.tsx'
import { JobSearch } from './job-search.tsx'
import { escapeText } from './escape.ts'
import { useClient, usePage } from './page.tsx'
import { usePoll } from './poll.ts'
import { QueueActions } from './queue-actions.tsx'
import { QueueGroups } from './queue-groups.tsx'
import { ActivityChart, useActivity } from './queue-activity.tsx'
import { ageOf, type QueueFacts, readQueue, REASON_TITLES, toneOf, workersOf } from './queue-state.ts'
import { hrefOf } from './route.ts'
import { PollResult } from './poll-result.tsx'
import { readSchedules, type ScheduleList, Schedules } from './schedules.tsx'

/** The tabs' titles, by their name in the URL. */
const TABS = {
  waiting: 'Waiting',
  active: 'Active',
  delayed: 'Delayed',
  dead: 'Dead-letter',
  completed: 'Completed',
  repeating: 'Schedules',
} as const
type Tab = keyof typeof TABS
const TAB_NAMES = Object.keys(TABS) as readonly Tab[]

type Facts = QueueFacts & { readonly schedules: ScheduleList }
type Props = { readonly facts: Facts; readonly onDone: () => void }

export function Queue({ name }: { readonly name: string }): JSX.Element {
  const { space } = usePage().route
  const activity = useActivity()
  const queue = usePoll(
    async (client, signal): Promise<Facts> => ({
      ...(await readQueue(client, name, signal)),
      schedules: await readSchedules(client, name, signal),
    }),
    [name],
  )
  return (
    <div class="stack">
      <Breadcrumbs parents={[{ name: 'Queues', href: hrefOf({ view: 'queues', space }) }]} here={escapeText(name)} />
      <PollResult of={queue}>
        {(facts) => (
          <div class="stack">
            <Status facts={facts} onDone={queue.refresh} />
            {activity !== undefined && <ActivityChart activity={activity} name={name} />}
            <Jobs facts={facts} onDone={queue.refresh} />
            <QueueActions facts={facts} onDone={queue.refresh} />
            <QueueGroups flow={facts.flow} />
            <Command
              words={['queue', facts.isPaused ? 'resume' : 'pause']}
              space={space}
              keys={[utf8(name)]}
              takesHex={false}
            />
          </div>
        )}
      </PollResult>
    </div>
  )
}

function Status({ facts, onDone }: Props): JSX.Element {
  const client = useClient()
  const { name, isPaused, oldestMs, reason, settings } = facts
  const workers = workersOf(facts)
  const run = async (): Promise<void> => {
    const queue = client.queue(name, codecs.bytes)
    await (isPaused ? queue.resume() : queue.pause())
    onDone()
  }
  return (
    <div class="toolbar">
      <Badge tone={reason === undefined ? 'good' : toneOf(reason)}>
        {reason === undefined ? 'Running' : REASON_TITLES[reason]}
      </Badge>
      <span class="dim grow">
        {isPaused && 'No jobs are dispatched. Active jobs continue. '}
        {reason !== undefined && !isPaused && `Jobs wait because ${WAIT_REASONS[reason]}. `}
        {oldestMs !== undefined && `The oldest job has waited ${ageOf(oldestMs)}. `}
        {workers !== '' ? `Workers: ${workers}.` : facts.counts.active === 0 && 'No workers.'}
        {describeFlow(settings).map((line) => ` ${line.slice(0, 1).toUpperCase()}${line.slice(1)}.`)}
      </span>
      <JobSearch facts={facts} />
      <Action does="pause a queue" at={utf8(`${name}/settings`)} run={run}>
        {isPaused ? 'Resume' : 'Pause'}
      </Action>
    </div>
  )
}

function Jobs({ facts, onDone }: Props): JSX.Element {
  const { space, place, item } = usePage().route
  const { name, schedules, keepsCompleted } = facts
  const counts: Partial<Record<Tab, number>> = { ...facts.counts, repeating: schedules.rows.length }
  // Chosen once, so that the tab does not change under the user as jobs move on.
  const [first] = useState(() => TAB_NAMES.find((tab) => (counts[tab] ?? 0) > 0) ?? 'waiting')
  const tab = TAB_NAMES.find((one) => item !== undefined && one === text(item)) ?? first
  const list = (): JSX.Element => {
    if (tab === 'repeating') return <Schedules queue={name} {...schedules} />
    if (tab === 'dead') return <DeadJobs queue={name} total={facts.counts.dead} onDone={onDone} />
    if (tab === 'completed' && !keepsCompleted)
      return (
        <p class="empty">
          This queue does not retain completed jobs. Enable that with{' '}
          <code>queue.configure({"{ keepDone: '1d' }"})</code>.
        </p>
      )
    return <JobList key={tab} queue={name} state={tab} />
  }
  return (
    <section class="card">
      <nav class="tabs" aria-label="Job states">
        {TAB_NAMES.map((one) => (
          <a
            key={one}
            href={hrefOf({ view: 'queues', space, place, item: utf8(one) })}
            aria-current={one === tab ? 'page' : undefined}
          >
            {TABS[one]}{' '}
            {counts[one] !== undefined && (
              <Badge tone={counts[one] === 0 ? 'neutral' : one === 'dead' ? 'bad' : 'info'}>
                {counts[one].toLocaleString('en-US')}
                {one === 'repeating' && schedules.hasMore && '+'}
              </Badge>
            )}
          </a>
        ))}
      </nav>
      {list()}
    </section>
  )
}
