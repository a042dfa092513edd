/**
 * Hashes passwords with bcrypt, as etcd does. A hash takes about 100 ms of CPU time, so it runs in low-priority worker
 * threads, which exit when idle.
 */
import type { PasswordHashes } from '../index.ts'
import { startThread, type Thread } from './threads.ts'
import { time } from './time.ts'
import type { Turns } from './turns.ts'

/** Maximum number of bcrypt threads per server. */
const MAX_THREADS = 2
const IDLE_MS = 10_000

export type HashRequest =
  | { readonly type: 'hash'; readonly password: string; readonly cost: number }
  | { readonly type: 'matches'; readonly password: string; readonly hash: string }

/** A bcrypt thread and its current hash request, which is requeued if the thread exits without answering. */
type Worker = { readonly thread: Thread; asked: HashJob | undefined; idle: NodeJS.Timeout | undefined }
type HashJob = { readonly asked: HashRequest; readonly done: (answer: unknown) => void }

export function createPasswordHashes(turns: Turns): PasswordHashes {
  const workers = new Set<Worker>()
  const waiting: HashJob[] = []
  // Code that was bundled into an application has no separate file for the bcrypt thread, and a CommonJS bundle has no
  // `import.meta` either. Passwords are then hashed in this thread.
  const here = import.meta.url as string | undefined
  let hasNoFile = here === undefined

  const end = (worker: Worker): void => {
    time().clearTimeout(worker.idle)
    workers.delete(worker)
    void worker.thread.end()
  }
  turns.onStop(() => workers.forEach(end))

  const start = (): void => {
    const thread = startThread(new URL('./password-thread.js', here), undefined, {
      onMessage(answer) {
        const job = worker.asked
        worker.asked = undefined
        if (job !== undefined) turns.enter(job.done, answer)
        next()
      },
      onEnd(_why, hasBegun) {
        hasNoFile ||= !hasBegun && !turns.stopped
        workers.delete(worker)
        if (worker.asked !== undefined) waiting.unshift(worker.asked)
        next()
      },
    })
    const worker: Worker = { thread, asked: undefined, idle: undefined }
    workers.add(worker)
  }

  const next = (): void => {
    if (turns.stopped) return
    if (hasNoFile) {
      for (const { asked, done } of waiting.splice(0)) hashInThisThread(asked, (answer) => turns.enter(done, answer))
      return
    }
    for (const worker of workers) {
      if (worker.asked !== undefined) continue
      worker.asked = waiting.shift()
      time().clearTimeout(worker.idle)
      if (worker.asked !== undefined) worker.thread.send(worker.asked.asked)
      else
        worker.idle = time()
          .setTimeout(() => end(worker), IDLE_MS)
          .unref()
    }
    if (waiting.length > 0 && workers.size < MAX_THREADS) {
      start()
      next()
    }
  }

  const ask = (asked: HashRequest, done: (answer: unknown) => void): void => {
    waiting.push({ asked, done })
    next()
  }
  return {
    hash: (password, cost, done) => ask({ type: 'hash', password, cost }, (answer) => done(String(answer))),
    matches: (password, hash, done) => ask({ type: 'matches', password, hash }, (answer) => done(answer === true)),
  }
}

/** Computes a hash in this thread. bcryptjs does it in small parts, so that the server can do other work in between. */
function hashInThisThread(asked: HashRequest, done: (answer: unknown) => void): void {
  import('bcryptjs')
    .then(async ({ default: bcrypt }) =>
      asked.type === 'hash' ? bcrypt.hash(asked.password, asked.cost) : bcrypt.compare(asked.password, asked.hash),
    )
    .then(done, () => done(false))
}
