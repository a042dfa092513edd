/** Looks up a job by id and explains in one sentence why it has not completed. */
import type { JSX } from 'preact'
import { useState } from 'preact/hooks'
import { findJob, type FoundJob, WAIT_REASONS } from '../../src/client/index.ts'
import { escapeText } from './escape.ts'
import { JobLink } from './job-row.tsx'
import { usePoll } from './poll.ts'
import { nameOf, type QueueFacts } from './queue-state.ts'
import { READ_MS } from './stale-reads.ts'
import { PollResult } from './poll-result.tsx'
import { count, formatTimestamp } from './units.ts'

export function JobSearch({ facts }: { readonly facts: QueueFacts }): JSX.Element {
  const [typed, setTyped] = useState('')
  const [id, setId] = useState('')
  return (
    <>
      <form
        class="search"
        onSubmit={(event) => {
          event.preventDefault()
          setId(typed.trim())
        }}
      >
        <input
          type="search"
          aria-label="Job id"
          placeholder="Job id"
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
        <button disabled={typed.trim() === ''}>Find job</button>
      </form>
      {id !== '' && (
        <div class="card found">
          <Answer key={id} facts={facts} id={id} />
        </div>
      )}
    </>
  )
}

function Answer({ facts, id }: { readonly facts: QueueFacts; readonly id: string }): JSX.Element {
  const queue = facts.name
  const found = usePoll(
    async (client, signal) => findJob(client, queue, id, { timeoutMs: READ_MS, signal }),
    [queue, id],
  )
  return (
    <PollResult of={found}>
      {(job) => (
        <p role="status">
          <JobLink id={id} />: {whyNotDone(job, facts)}
        </p>
      )}
    </PollResult>
  )
}

export function whyNotDone(job: FoundJob, facts: QueueFacts): string {
  switch (job.state) {
    case 'waiting':
      return whyItWaits(job, facts)
    case 'active':
      return `It is active on ${nameOf(job)}, attempt ${job.attempt} of ${job.attempts}.`
    case 'delayed': {
      const failed = job.error === undefined ? '' : ` It has failed: ${escapeText(job.error)}`
      const paused = job.isPaused ? ', and the queue is paused' : ''
      return `${job.atMs === undefined ? 'It is delayed' : `It is delayed until ${formatTimestamp(job.atMs)}`}${paused}.${failed}`
    }
    case 'dead':
      return `It was dead-lettered after ${count(job.attempts, 'attempt')}: ${escapeText(job.error)}`
    case 'done':
      return `It was completed at ${formatTimestamp(job.doneMs)}.`
    case 'unknown':
      return 'Not found: it was completed and not retained, cancelled, or never pushed.'
    default:
      return job satisfies never
  }
}

function whyItWaits(
  { isPaused, before }: Extract<FoundJob, { readonly state: 'waiting' }>,
  { reason, flow }: QueueFacts,
): string {
  if (isPaused) return 'It waits, because the queue is paused.'
  if (reason === 'no-worker') return 'It waits, and this queue has no workers.'
  if (reason === 'concurrency' || reason === 'rate') return `It waits, because ${WAIT_REASONS[reason]}.`
  // Groups take turns, so the number of older jobs is not the job's position.
  if (flow.groupCount > 0) return 'It waits for its turn: groups take turns, each within its limits.'
  if (before === undefined) return 'It waits until a worker is free and has done the older jobs.'
  if (before === 0) return 'It is the next one, and waits until a worker is free.'
  return `It waits behind ${count(before, 'job')}.`
}
