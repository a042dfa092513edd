/** Checks what the handlers of `queue.work` have committed, once their queue is empty. */

/** What is known of a job at its push. */
export type ExpectedJob = {
  readonly attempts: number
  /** Jobs of one contest each win only if no other has won. */
  readonly contest?: string | undefined
  /** The job whose completion pushes this one. */
  readonly parent?: string | undefined
  /** The job before this one in an ordered group. */
  readonly follows?: string | undefined
  /** Whether its handler dead-letters it with attempts to spare. */
  readonly givesUp?: boolean
  isAcknowledged: boolean
  starts: number
  /** Why the job must not start now, if the store has acknowledged such a thing. */
  barredBy?: 'final' | 'delay' | 'replace'
  isPromoted?: boolean
  /** Whether the store has acknowledged its new value. */
  isSaved?: boolean
  /** The last event that a worker has reported after a commit. */
  reported?: 'completed' | 'failed' | 'dead'
}

/** A queue's jobs by name, and their outcomes in the store. */
type WorkHistory = {
  readonly jobs: ReadonlyMap<string, ExpectedJob>
  /** The key that each completion writes. */
  readonly done: ReadonlyMap<string, { readonly version: number; readonly modRevision: number }>
  readonly winners: ReadonlySet<string>
  readonly dead: ReadonlySet<string>
  /** How many attempts a job may have lost without a start: one for each lease that a worker has lost. */
  readonly excusedAttempts: number
  /** Whether no fault can have kept a worker from reporting an event. */
  readonly isCalm: boolean
}

/** Checks that completions are atomic, serializable and in order, and that a job gets its attempts and no more. */
export function checkQueueWork(history: WorkHistory): readonly string[] {
  const { jobs, done, winners, dead, excusedAttempts } = history
  const problems: string[] = []
  const winnersByContest = new Map<string, number>()
  for (const [name, { attempts, contest, parent, follows, givesUp, isAcknowledged, starts }] of jobs) {
    const completion = done.get(name)
    const endings = (completion?.version ?? 0) + Number(dead.has(name))
    const isPushed = parent === undefined ? isAcknowledged : done.has(parent)
    if (isPushed && endings === 0) problems.push(`worker-lost: ${name} is neither completed nor dead-lettered`)
    if (endings > 1) problems.push(`worker-twice: ${name} has ended ${endings} times`)
    if (parent !== undefined && !isPushed && starts > 0)
      problems.push(`worker-atomic: ${name} has started, but ${parent}, which pushes it, never completed`)
    const leastStarts = dead.has(name) && givesUp !== true ? attempts - excusedAttempts : 0
    if (starts > attempts || starts < leastStarts)
      problems.push(`worker-attempts: ${name} has ${attempts} attempts, and started ${starts} times`)
    if (completion === undefined) continue
    if (follows !== undefined && (done.get(follows)?.modRevision ?? 0) >= completion.modRevision)
      problems.push(`worker-order: ${name} did not complete after ${follows}`)
    if (contest !== undefined)
      winnersByContest.set(contest, (winnersByContest.get(contest) ?? 0) + Number(winners.has(name)))
  }
  for (const [contest, count] of winnersByContest)
    if (count !== 1)
      problems.push(`worker-serial: ${count} jobs have won ${contest}, but any serial order has one winner`)
  return [...problems, ...checkEvents(history)]
}

/** An event follows its commit, so it is true. Only a fault may drop one. */
function checkEvents({ jobs, done, dead, isCalm }: WorkHistory): readonly string[] {
  return [...jobs].flatMap(([name, { reported }]) => {
    const actual = (done.has(name) && 'completed') || (dead.has(name) && 'dead') || undefined
    const isFinal = reported === 'completed' || reported === 'dead'
    if (reported === actual || !(isFinal || isCalm)) return []
    return [`worker-events: ${name} is ${actual ?? 'gone'}, but its last event is ${reported ?? 'missing'}`]
  })
}
