/** Why tests of BullMQ 6.2.0 fail on Skein. A test is named by its file and first line. */

type Cause = { readonly reason: string; readonly lines: Readonly<Record<string, readonly number[]>> }

const CAUSES: readonly Cause[] = [
  {
    reason: 'It uses the Redis client behind the queue.',
    lines: {
      deduplication: [51, 1010],
      getters: [281, 306, 762],
      pause: [356, 373],
      queue: [184, 214, 237, 260],
      telemetry_interface: [387],
      worker: [1201, 4816, 4862],
    },
  },
  {
    reason: 'In a paused queue, Redis leaves a scheduler’s waiting job beside the new one. Skein replaces it.',
    lines: { job_scheduler: [776] },
  },
  {
    reason: 'Servers promote no job in a paused queue, and an idle worker may notice only after its drainDelay.',
    lines: { pause: [47] },
  },
  {
    reason: 'It passes on an idle machine. On a busy one, a deadline or a sleep is too short.',
    lines: {
      concurrency: [307, 480],
      deduplication: [600],
      delay: [236, 288, 359],
      job: [337, 375],
      job_cancellation_advanced: [178, 623],
      job_scheduler: [2029],
      rate_limiter: [143, 1206, 1256],
      stalled_jobs: [57, 1144],
      worker: [2586, 2708, 4130],
    },
  },
]

/** `file` is without `.test.ts`. */
export function reasonFor(file: string, line: number): string | undefined {
  return CAUSES.find(({ lines }) => lines[file]?.includes(line))?.reason
}
