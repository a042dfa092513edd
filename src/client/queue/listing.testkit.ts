/** Collects a queue's listing. */
import type { JobQueue, JobState, JobStatus } from '../index.ts'

export async function jobsIn<T, State extends JobState>(
  queue: Pick<JobQueue<T>, 'list'>,
  state: State,
): Promise<readonly (JobStatus<T> & { readonly state: State })[]> {
  const jobs: (JobStatus<T> & { readonly state: State })[] = []
  for await (const job of queue.list({ state })) jobs.push(job)
  return jobs
}
