/**
 * Fixes the host name, pid and resource figures seen by sandboxed code, so runs match across machines. `os.platform()`
 * stays real.
 */
import os from 'node:os'
import process from 'node:process'
import type { Replacer } from './monkey-patch.ts'

const MIB = 1024 * 1024
const MEMORY_BYTES = 4_096 * MIB
const USED_BYTES = 64 * MIB
const CPU = { model: 'simulated', speed: 1_000, times: { user: 0, nice: 0, sys: 0, idle: 0, irq: 0 } } as const

export function replaceMachine({ replace, value }: Replacer): void {
  replace(os, 'hostname', () => 'simulated')
  replace(os, 'uptime', (guest) => guest.clock('os.uptime()').monotonicMs() / 1_000)
  replace(os, 'cpus', () => [{ ...CPU, times: { ...CPU.times } }])
  replace(os, 'availableParallelism', () => 1)
  replace(os, 'loadavg', () => [0, 0, 0])
  replace(os, 'totalmem', () => MEMORY_BYTES)
  replace(os, 'freemem', () => MEMORY_BYTES - USED_BYTES)
  replace(os, 'networkInterfaces', () => ({}))
  replace(os, 'getPriority', () => 0)

  value(process, 'pid', (guest) => guest.pid)
  value(process, 'ppid', () => 1)
  const used = { rss: USED_BYTES, heapTotal: USED_BYTES, heapUsed: USED_BYTES / 2, external: 0, arrayBuffers: 0 }
  replace(process.memoryUsage, 'rss', () => USED_BYTES)
  replace(process, 'memoryUsage', () => ({ ...used }))
  replace(process, 'availableMemory', () => MEMORY_BYTES - USED_BYTES)
  replace(process, 'constrainedMemory', () => MEMORY_BYTES)
  replace(process, 'cpuUsage', () => ({ user: 0, system: 0 }))
  replace(process, 'threadCpuUsage', () => ({ user: 0, system: 0 }))
  replace(process, 'resourceUsage', (_guest, _args, { real }) => {
    const fields = Object.keys(real() as object)
    return Object.fromEntries(fields.map((name) => [name, 0]))
  })
}
