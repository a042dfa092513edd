import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createStatusReporter } from './status-reporter.ts'

function open() {
  const server = { nowMs: 0, revision: 1, reads: 0 }
  const timers: (() => void)[] = []
  const sent: number[] = []
  const clock = {
    monotonicMs: () => server.nowMs,
    setTimer(delayMs: number, callback: () => void) {
      timers.push(() => {
        server.nowMs += delayMs
        callback()
        onTurnEnd()
      })
      return { cancel() {} }
    },
  }
  const status = () => {
    server.reads++
    return { revision: server.revision }
  }
  const { onTurnEnd } = createStatusReporter(clock, status, ({ revision }) => sent.push(revision))
  return { server, timers, sent, onTurnEnd }
}

test('an idle server sets no timer', () => {
  const { server, timers, onTurnEnd } = open()
  for (; server.nowMs < 1_000; server.nowMs += 25) onTurnEnd()
  assert.equal(timers.length, 0)
})

test('changes are sent together, and then the timer rests', () => {
  const { server, timers, sent, onTurnEnd } = open()
  for (server.revision of [2, 3, 4]) onTurnEnd()
  timers.shift()?.()
  assert.deepEqual([sent, timers.length], [[4], 0])
})

test('a busy server is not compared after every turn, and its last change is still sent', () => {
  const { server, timers, sent, onTurnEnd } = open()
  for (let turn = 0; turn < 1_000; turn++) onTurnEnd()
  server.revision = 2
  onTurnEnd()
  timers.shift()?.()
  assert.deepEqual([sent, timers.length], [[2], 0])
  assert.ok(server.reads < 20)
})
