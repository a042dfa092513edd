/** `skein queue retry`, `delete`, `cancel` and `promote`, which change jobs. */
import { idsInOrderOfDeath, isErrorOfOneJob, type JobQueue } from '../../client/index.ts'
import { EXIT, refuse } from '../exit.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'

export async function cancel(
  jobs: JobQueue<Uint8Array>,
  id: string,
  options: { readonly active: boolean; readonly force: boolean },
  output: Output,
): Promise<number> {
  const isCancelled = await jobs.cancel(id, options)
  if (!isCancelled && (options.active || options.force))
    refuse(
      'not-found',
      `cannot cancel: the job ${id} is not waiting, delayed or active`,
      'It is completed or dead-lettered.',
    )
  if (!isCancelled)
    refuse(
      'not-found',
      `cannot cancel: the job ${id} has started, or is gone`,
      'To cancel a job that is active or has begun its steps, add --active.',
    )
  if (output.json) output.object({ cancelled: [id] })
  else output.print('1 job cancelled')
  return EXIT.ok
}

export async function promote(jobs: JobQueue<Uint8Array>, id: string, output: Output): Promise<number> {
  if (!(await jobs.promote(id)))
    refuse('not-found', `cannot promote: the job ${id} is not delayed`, 'It may be due already, or gone.')
  if (output.json) output.object({ promoted: [id] })
  else output.print('1 job promoted')
  return EXIT.ok
}

/** Prints which steps run again before it acts. */
export async function retryWithPlan(
  jobs: JobQueue<Uint8Array>,
  id: string,
  repair: { readonly value?: Uint8Array; readonly from?: string },
  isDryRun: boolean,
  output: Output,
): Promise<number> {
  const plan = await jobs.dead.retry(id, { ...repair, dryRun: true })
  if (!output.json) {
    for (const name of plan.kept) output.print(inOneLine(`keeps    ${name}`))
    for (const name of plan.reset) output.print(inOneLine(`repeats  ${name}`))
    if (plan.reset.length > 0) output.print('A repeated step commits its writes again, and has a new idempotency key.')
  }
  if (!isDryRun) await jobs.dead.retry(id, repair)
  if (output.json) output.object({ retried: isDryRun ? [] : [id], ...plan })
  else output.print(isDryRun ? 'Nothing was changed.' : '1 job retried')
  return EXIT.ok
}

/** Acts on the dead-lettered job `which`, or on all of them if it is undefined. */
export async function forDeadJobs(
  jobs: JobQueue<Uint8Array>,
  which: string | undefined,
  output: Output,
  done: string,
  act: (id: string) => Promise<unknown>,
): Promise<number> {
  const ids: string[] = []
  const left: { readonly id: string; readonly reason: string }[] = []
  const report = (): void => {
    if (output.json) return output.object({ [done]: ids, ...(left.length > 0 && { left }) })
    output.print(`${ids.length} ${ids.length === 1 ? 'job' : 'jobs'} ${done}`)
    for (const { id, reason } of left) output.print(inOneLine(`left ${id}: ${reason}`))
  }
  if (which !== undefined) {
    if ((await act(which)) === false) return EXIT.notFound
    ids.push(which)
    report()
    return EXIT.ok
  }
  for (const id of await idsInOrderOfDeath(jobs.list({ state: 'dead' }))) {
    try {
      if ((await act(id)) !== false) ids.push(id)
    } catch (error) {
      if (!isErrorOfOneJob(error)) {
        if (ids.length + left.length > 0) report()
        throw error
      }
      // Another operator has already dealt with a job that is not found.
      if (error.code !== 'not-found') left.push({ id, reason: error.message })
    }
  }
  report()
  return left.length > 0 ? EXIT.refused : EXIT.ok
}
