/** The code of a thread that computes password hashes for `passwords.ts`. */
import { readlinkSync } from 'node:fs'
import { setPriority } from 'node:os'
import bcrypt from 'bcryptjs'
import type { HashRequest } from './passwords.ts'
import { insideThread } from './threads.ts'

/**
 * Nice value of the bcrypt thread: when CPU is scarce, other threads get about twice its CPU time. Authentication
 * bursts then do not delay other requests, yet still complete in time.
 */
const NICE = 3

const host = insideThread()
if (host !== undefined) {
  yieldToOthers()
  host.onMessage((message) => {
    const request = message as HashRequest
    host.send(
      request.type === 'hash'
        ? bcrypt.hashSync(request.password, request.cost)
        : bcrypt.compareSync(request.password, request.hash),
    )
  })
}

/** Lowers the priority of this thread alone, which only Linux can do. */
function yieldToOthers(): void {
  try {
    setPriority(Number(readlinkSync('/proc/thread-self').split('/').at(-1)), NICE)
  } catch {
    // Best effort: without the lower priority, authentication bursts can delay other requests.
  }
}
