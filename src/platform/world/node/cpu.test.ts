import assert from 'node:assert/strict'
import { performance } from 'node:perf_hooks'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Histogram } from '../../base/index.ts'
import { isMachineFull, readCounters, type CpuTimes } from './cpu-contention.ts'
import { createCpu } from './cpu.ts'

test('a sample covers the period since the previous one', async () => {
  const delays = new Histogram([1])
  const cpu = createCpu(() => delays)
  // Node.js counts utilization only once the event loop has started.
  await setImmediate()
  delays.observe(9)
  assert.deepEqual(cpu.sample(), { busyShare: 0, waitMs: 0, isMachineFull: false })
  for (const seconds of [0.25, 0.75]) delays.observe(seconds)
  const startMs = performance.now()
  while (performance.now() < startMs + 2);
  const { busyShare, waitMs } = cpu.sample()
  assert.deepEqual({ busyShare, waitMs }, { busyShare: 1, waitMs: 500 })
})

type Second = {
  /** For each core, the percentage of the second in which it was used. */
  readonly cores: readonly number[]
  readonly ownMs: number
  readonly allowed?: string
  readonly cgroup?: { readonly version: 1 | 2; readonly usedMs: number; readonly throttledMs: number }
}

/** The verdict on a second in which the event loop was never idle. */
function isFullAfter({ cores, ownMs, allowed = '0-63', cgroup }: Second): boolean {
  const timesAt = (seconds: number): CpuTimes => {
    const [usedUs, throttledUs] = [cgroup?.usedMs, cgroup?.throttledMs].map((ms = 0) => seconds * ms * 1_000)
    const lines = cores.map((used, at) => `cpu${at} ${seconds * used} 0 0 ${seconds * (100 - used)} 0 0 0 0 0 0`)
    const files: Readonly<Record<string, string>> = {
      '/proc/stat': ['cpu  1 1 1 1 1 1 1 1 1 1', ...lines].join('\n'),
      '/proc/self/status': `Name:\tnode\nCpus_allowed_list:\t${allowed}\n`,
      '/proc/self/cgroup': ['', '5:cpuset:/other\n4:cpu,cpuacct:/pod\n0::/\n', '0::/pod\n'][cgroup?.version ?? 0] ?? '',
      '/sys/fs/cgroup/pod/cpu.stat': `usage_usec ${usedUs}\nnr_throttled 9\nthrottled_usec ${throttledUs}\n`,
      '/sys/fs/cgroup/cpu/cpu.stat': `nr_throttled 9\nthrottled_time ${throttledUs}000\n`,
      '/sys/fs/cgroup/cpuacct/cpuacct.usage': `${usedUs}000\n`,
    }
    const found: CpuTimes[] = []
    const own = { atMs: seconds * 1_000, busyMs: seconds * 1_000, ownMs: seconds * ownMs }
    readCounters(
      (counters) => void found.push({ ...counters, ...own }),
      (path, done) => done(files[path] ?? ''),
    )
    return found[0] ?? assert.fail('the counters were not read')
  }
  return isMachineFull(timesAt(1), timesAt(2))
}

test('a machine is full only if it has no idle time and other processes use it', () => {
  assert.equal(isFullAfter({ cores: [100, 95], ownMs: 1_000 }), true, 'two cores, one taken by others')
  assert.equal(isFullAfter({ cores: [100], ownMs: 950 }), false, 'one core, all its own')
  assert.equal(isFullAfter({ cores: [100, 100, 100, 0], ownMs: 1_000 }), false, 'a core is idle')
  assert.equal(isFullAfter({ cores: [0, 100, 0], ownMs: 500, allowed: '1' }), true, 'it may not use the idle cores')
  assert.equal(isFullAfter({ cores: [], ownMs: 500 }), true, 'without counters, a starved thread is the only sign')
})

test('a process at its own CPU limit is not taken for a full machine', () => {
  assert.equal(isFullAfter({ cores: [30, 5], ownMs: 300 }), false, 'cores are idle, whatever throttles it')
  for (const version of [1, 2] as const) {
    const limited = (usedMs: number, throttledMs: number, cores: readonly number[]): boolean =>
      isFullAfter({ cores, ownMs: 300, cgroup: { version, usedMs, throttledMs } })
    assert.equal(limited(300, 700, [100, 100]), false, 'another pod would have its own limit')
    assert.equal(limited(900, 700, [90, 0, 0]), true, 'servers in one container share the limit')
    assert.equal(limited(300, 0, [100, 100]), true, 'it does not even reach its limit')
  }
})
