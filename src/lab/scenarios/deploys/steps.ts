/** What a platform does to an application. Every step begins with all instances ready. */
import { SkeinError } from '../../../platform/base/index.ts'
import type { SimProcess } from '../../sim/simulation.ts'
import { IMPATIENT_STEPS } from './impatient-steps.ts'
import type { Instance } from './instance.ts'
import { orError } from './ledger.ts'
import { DATA, Halt, RETENTION_MS, type Platform, type PlatformStep } from './platform.ts'

const RESTART_EVERY_MS = 120_000
/** Compaction runs once in each period of retention, and a restart may forget some of the uptime. */
export const COMPACTED_WITHIN_MS: number = 2 * RETENTION_MS + RESTART_EVERY_MS
/** Long enough for several writes. */
const AGEING_MS = 3_000

const anySize: PlatformStep['sizeAfter'] = (size) => size
const fromThree: PlatformStep['sizeAfter'] = (size) => (size >= 3 ? size : undefined)
const upTo =
  (target: number): PlatformStep['sizeAfter'] =>
  (size) =>
    size < target ? target : undefined
const downTo =
  (target: number): PlatformStep['sizeAfter'] =>
  (size) =>
    size > target ? target : undefined

export const STEPS: Readonly<Record<string, PlatformStep>> = {
  'join-to-three': { sizeAfter: upTo(3), run: growByJoin },
  'join-to-six': { sizeAfter: upTo(6), run: growByJoin },
  'list-to-three': { sizeAfter: upTo(3), run: growByList },
  'list-to-six': { sizeAfter: upTo(6), run: growByList },
  'leave-to-three': { sizeAfter: downTo(3), run: shrink },
  'leave-to-one': { sizeAfter: downTo(1), run: shrink },
  redeploy: { sizeAfter: anySize, run: async (platform) => roll(platform, () => undefined) },
  'new-addresses': { sizeAfter: anySize, run: async (platform) => roll(platform, moveWithDisk) },
  'empty-disks': { sizeAfter: fromThree, run: async (platform) => roll(platform, emptyDisk) },
  'new-machines': { sizeAfter: fromThree, run: async (platform) => roll(platform, moveWithoutDisk) },
  'all-new-addresses': { sizeAfter: anySize, run: async (platform) => restartAll(platform, moveWithDisk) },
  'frequent-restarts': { sizeAfter: (size) => (size <= 3 ? size : undefined), run: restartOften },
  rollback: { sizeAfter: fromThree, run: rollBack },
  'staging-copy': { sizeAfter: fromThree, run: startCopy },
  ...IMPATIENT_STEPS,
}

/** What happens to an instance while it is down. */
type Change = (platform: Platform, instance: Instance) => void

function emptyDisk(_platform: Platform, { machine }: Instance): void {
  machine.disk.lose(DATA)
}

function moveWithoutDisk(platform: Platform, { name }: Instance): void {
  platform.slots.set(name, platform.newMachine())
}

function moveWithDisk(platform: Platform, { name, machine }: Instance): void {
  platform.slots.set(name, machineWithCopy(platform, machine))
}

function machineWithCopy(platform: Platform, original: SimProcess): SimProcess {
  const machine = platform.newMachine()
  machine.disk.copyFrom(original.disk)
  return machine
}

async function redeploy(platform: Platform, instance: Instance, change?: Change): Promise<Instance> {
  await instance.terminate()
  change?.(platform, instance)
  let next = platform.start(instance.name)
  // A process may be killed at any time, such as in the middle of copying.
  if (platform.draw(4) === 0) {
    await platform.simulation.sleep(platform.draw(6_000))
    next.kill()
    next = platform.start(instance.name)
  }
  await platform.awaitAllReady()
  return platform.instance(next.name)
}

async function roll(platform: Platform, change: Change): Promise<void> {
  for (const { name } of platform.shuffled()) await redeploy(platform, platform.instance(name), change)
}

async function restartAll(platform: Platform, change?: Change): Promise<void> {
  const instances = platform.shuffled()
  await Promise.all(instances.map(async (instance) => instance.terminate()))
  for (const instance of instances) change?.(platform, instance)
  for (const { name } of instances) platform.start(name)
  await platform.awaitAllReady()
}

async function growByJoin(platform: Platform, { size }: { readonly size: number }): Promise<void> {
  platform.peersIn = 'join'
  const isParallel = platform.draw(2) === 0
  for (const name of platform.addSlots(size)) {
    platform.start(name)
    if (!isParallel) await platform.awaitAllReady()
  }
}

/** This cannot work: the new instances would found a second cluster. */
async function growByList(platform: Platform, { size }: { readonly size: number }): Promise<void> {
  platform.peersIn = 'cluster'
  const names = platform.addSlots(size)
  if (platform.draw(2) === 0) await roll(platform, () => undefined)
  const added = names.map((name) => platform.start(name))
  for (const instance of added) await awaitRefusal(platform, instance, /`join\b/)
  platform.peersIn = 'join'
  for (const name of names) platform.start(name)
}

async function shrink(platform: Platform, { size }: { readonly size: number }): Promise<void> {
  const leave = async (instance: Instance): Promise<void> => {
    const refusal = await orError(instance.leave())
    if (refusal !== undefined) throw new Halt(`terminates: ${instance.name} cannot leave: ${refusal.message}`)
    platform.slots.delete(instance.name)
  }
  const leaving = platform.shuffled().slice(size)
  if (platform.draw(2) === 0) await Promise.all(leaving.map(leave))
  else for (const instance of leaving) await leave(instance)
  platform.peersIn = 'join'
}

/** No process lives as long as the retention, and yet the history must be compacted. */
async function restartOften(platform: Platform, { durationMs }: { readonly durationMs: number }): Promise<void> {
  const key = 'report'
  const writer = await platform.client()
  const { revision } = await writer.put(key, 'old')
  await writer.put(key, 'new')
  platform.isIdle = true
  for (let upMs = 0; upMs < durationMs; upMs += RESTART_EVERY_MS) {
    await restartAll(platform)
    await platform.simulation.sleep(RESTART_EVERY_MS)
  }
  platform.isIdle = false
  const old = await orError((await platform.client()).range({ key, revision }))
  if (durationMs >= COMPACTED_WITHIN_MS && !(old instanceof SkeinError && old.code === 'compacted'))
    throw new Halt(`compacts: revision ${revision} is kept for ${durationMs} ms, with a retention of ${RETENTION_MS}`)
}

/** Takes a snapshot of a running instance's disk, which then goes through one or two deploys. */
async function takeOlderCopy(platform: Platform): Promise<{ readonly original: Instance; readonly copy: SimProcess }> {
  let original = platform.shuffled()[0] as Instance
  const copy = machineWithCopy(platform, original.machine)
  for (let deploys = 1 + platform.draw(2); deploys > 0; deploys--) {
    original = await redeploy(platform, original)
    await platform.simulation.sleep(AGEING_MS)
  }
  await platform.awaitAllReady()
  return { original, copy }
}

async function rollBack(platform: Platform): Promise<void> {
  const { original, copy } = await takeOlderCopy(platform)
  // A leader remembers what a follower has acknowledged, unless it restarts too.
  const stopped = platform.draw(2) === 0 ? [original] : platform.shuffled()
  await Promise.all(stopped.map(async (instance) => instance.terminate()))
  original.machine.disk.copyFrom(copy.disk)
  for (const { name } of stopped) if (name !== original.name) platform.start(name)
  // The platform restarts a process that has exited.
  for (let starts = 0; starts < 2; starts++)
    await awaitRefusal(platform, platform.start(original.name), /replaceLostDisk/)
  emptyDisk(platform, original)
  platform.start(original.name)
}

async function startCopy(platform: Platform): Promise<void> {
  const { original, copy } = await takeOlderCopy(platform)
  // Each start raises the copy's incarnation, until it has passed that of its original.
  for (let starts = 0; starts < 4; starts++)
    await awaitRefusal(platform, platform.startOn(copy, original.name), /directory/)
}

/** The instance must stop without ever being ready, and its hint must name the remedy. */
async function awaitRefusal(platform: Platform, instance: Instance, remedy: RegExp): Promise<void> {
  await platform.awaitReadyOrExit(instance)
  const cause = instance.exitCause()
  if (cause === undefined) throw new Halt(`refuses: ${instance.name} on ${instance.machine.name} is ready`)
  if (!remedy.test(cause.hint)) throw new Halt(`names-remedy: ${instance.name}: ${cause.message}. ${cause.hint}`)
  instance.kill()
}
