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
type Worker = { readonly thread: Thread; request: HashJob | undefined; idle: NodeJS.Timeout | undefined }
type HashJob = { readonly request: HashRequest; readonly done: (response: unknown) => void }

export function createPasswordHashes(turns: Turns): PasswordHashes {
  const workers = new Set<Worker>()
  const waiting: HashJob[] = []
  // Code that was bundled into an application has no separate file for the bcrypt thread, and a CommonJS bundle has no
  // `import.meta` either. Passwords are then hashed in this thread.
  const moduleUrl = import.meta.url as string | undefined
  let hasNoFile = moduleUrl === undefined

  const end = (worker: Worker): void => {
    time().clearTimeout(worker.idle)
    workers.delete(worker)
    void worker.thread.end()
  }
  turns.onStop(() => workers.forEach(end))

  const start = (): void => {
    const thread = startThread(new URL('./password-thread.js', moduleUrl), undefined, {
      onMessage(response) {
        const job = worker.request
        worker.request = undefined
        if (job !== undefined) turns.enter(job.done, response)
        next()
      },
      onEnd(_why, hasStarted) {
        hasNoFile ||= !hasStarted && !turns.stopped
        workers.delete(worker)
        if (worker.request !== undefined) waiting.unshift(worker.request)
        next()
      },
    })
    const worker: Worker = { thread, request: undefined, idle: undefined }
    workers.add(worker)
  }

  const next = (): void => {
    if (turns.stopped) return
    if (hasNoFile) {
      for (const { request, done } of waiting.splice(0))
        hashInThisThread(request, (response) => turns.enter(done, response))
      return
    }
    for (const worker of workers) {
      if (worker.request !== undefined) continue
      worker.request = waiting.shift()
      time().clearTimeout(worker.idle)
      if (worker.request !== undefined) worker.thread.send(worker.request.request)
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

  const submit = (request: HashRequest, done: (response: unknown) => void): void => {
    waiting.push({ request, done })
    next()
  }
  return {
    hash: (password, cost, done) => submit({ type: 'hash', password, cost }, (response) => done(String(response))),
    matches: (password, hash, done) =>
      submit({ type: 'matches', password, hash }, (response) => done(response === true)),
  }
}

/** Computes a hash in this thread. bcryptjs does it in small parts, so that the server can do other work in between. */
function hashInThisThread(request: HashRequest, done: (response: unknown) => void): void {
  import('bcryptjs')
    .then(async ({ default: bcrypt }) =>
      request.type === 'hash'
        ? bcrypt.hash(request.password, request.cost)
        : bcrypt.compare(request.password, request.hash),
    )
    .then(done, () => done(false))
}
