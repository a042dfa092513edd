/** A queue's stored schedules, and the jobs that its clients repeat. */
import type { JSX } from 'preact'
import { type AdminClient, codecs } from '../../src/client/index.ts'
import { formatDuration } from '../../src/ops/health/index.ts'
import { utf8 } from '../../src/platform/base/index.ts'
import { Command } from './command.tsx'
import { escapeText } from './escape.ts'
import { usePage } from './page.tsx'
import { Paginated } from './paginated.tsx'
import { READ_MS } from './stale-reads.ts'
import { formatTimestamp } from './units.ts'

/** A queue may have a schedule for each user, and the page polls. */
const MAX_STORED = 99

type Row = {
  readonly name: string
  readonly when: string
  readonly lastMs: number | undefined
  readonly nextMs: number | undefined
}
export type ScheduleList = { readonly rows: readonly Row[]; readonly hasMore: boolean }

export async function readSchedules(client: AdminClient, name: string, signal: AbortSignal): Promise<ScheduleList> {
  const options = { timeoutMs: READ_MS, signal }
  const queue = client.queue(name, codecs.bytes)
  const repeated = await queue.repeated(options)
  const rows = repeated.map((job): Row => ({
    name: job.name,
    when: 'set by queue.repeat',
    lastMs: job.lastMs || undefined,
    nextMs: job.nextMs,
  }))
  for await (const { name: stored, schedule, lastMs, nextMs, skippedTicks } of queue.schedules.list(options)) {
    if (rows.length === repeated.length + MAX_STORED) return { rows, hasMore: true }
    const when =
      'everyMs' in schedule
        ? `every ${formatDuration(schedule.everyMs)}`
        : `${schedule.cron} (${schedule.zone ?? 'UTC'})`
    const skipped = skippedTicks === undefined ? '' : `, ${skippedTicks} skipped`
    rows.push({ name: stored, when: when + skipped, lastMs, nextMs })
  }
  return { rows, hasMore: false }
}

export function Schedules({ queue, rows, hasMore }: ScheduleList & { readonly queue: string }): JSX.Element {
  const { space } = usePage().route
  if (rows.length === 0) return <p class="empty">There are no schedules.</p>
  return (
    <>
      <Paginated items={rows}>
        {(shown) => (
          <table>
            <thead>
              <tr>
                <th>Name</th>
                <th>When</th>
                <th>Last run</th>
                <th>Next run</th>
              </tr>
            </thead>
            <tbody>
              {shown.map(({ name, when, lastMs, nextMs }) => (
                <tr key={`${when} ${name}`}>
                  <th scope="row">
                    <bdi>{escapeText(name)}</bdi>
                  </th>
                  <td data-title="When">{escapeText(when)}</td>
                  <td data-title="Last run">{lastMs === undefined ? 'never' : formatTimestamp(lastMs)}</td>
                  <td data-title="Next run">{nextMs !== undefined && formatTimestamp(nextMs)}</td>
                </tr>
              ))}
            </tbody>
          </table>
        )}
      </Paginated>
      {hasMore && <p class="dim">There are more schedules. This command lists all:</p>}
      <Command words={['queue', 'schedules']} space={space} keys={[utf8(queue)]} takesHex={false} />
    </>
  )
}
