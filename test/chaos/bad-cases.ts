/**
 * `npm run chaos:stress` runs full-size stress cases of misbehaving clients and machines, and measures server memory.
 * bad-cases.long.test.ts runs them at small scale. Arguments select cases: `npm run chaos:stress -- backlog idle`. Needs
 * Linux, and `ulimit -n` of 10,500 for 10,000 connections. Exits with 1 on any problem.
 */
import { readFileSync } from 'node:fs'
import {
  type CaseReport,
  garbage,
  idleConnections,
  slowConnections,
  stoppedLeader,
  unreadAnswers,
  watchBacklog,
} from './bad-cases.testkit.ts'

const IDLE = 10_000
/** File descriptors that a server and this script need besides the connections. */
const OTHER_FILES = 500

type Case = {
  readonly name: string
  readonly needs?: () => string | undefined
  readonly play: () => Promise<CaseReport>
}

const CASES: readonly Case[] = [
  { name: 'leader stopped', play: () => stoppedLeader({ forMs: 30_000, grownMiB: 256 }) },
  { name: 'watch backlog', play: () => watchBacklog({ events: 1_000_000, grownMiB: 512 }) },
  {
    name: 'answers unread',
    play: () => unreadAnswers({ connections: 8, calls: 2_000, isAwaited: true, grownMiB: 768 }),
  },
  { name: 'garbage', play: () => garbage({ rounds: 20, grownMiB: 256 }) },
  { name: 'slow connections', play: () => slowConnections({ ofEach: 200, grownMiB: 256 }) },
  { name: 'idle connections', needs: files, play: () => idleConnections({ count: IDLE, grownMiB: 768 }) },
]

/** Returns a skip reason if the open file limit is too low. */
function files(): string | undefined {
  const limit = Number(/^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1])
  return limit < IDLE + OTHER_FILES ? `needs ulimit -n of ${IDLE + OTHER_FILES}, and it is ${limit}` : undefined
}

const words = process.argv.slice(2)
let isWrong = false
for (const { name, needs, play } of CASES) {
  if (words.length > 0 && !words.some((word) => name.includes(word))) continue
  const lacks = needs?.()
  if (lacks !== undefined) {
    console.log(`${name}: not tried: ${lacks}`)
    continue
  }
  const began = performance.now()
  const { saw, beforeMiB, peakMiB, problems } = await play()
  const memory = `memory ${beforeMiB.toFixed(0)} MiB, at most ${peakMiB.toFixed(0)}`
  const seconds = ((performance.now() - began) / 1_000).toFixed(0)
  console.log(`${name}: ${problems.length === 0 ? 'ok' : 'WRONG'} in ${seconds} s: ${saw}; ${memory}`)
  for (const problem of problems.slice(0, 20)) console.log(`  ${problem}`)
  isWrong ||= problems.length > 0
}
process.exit(isWrong ? 1 : 0)
