/**
 * The steps in which the platform times out and undoes a deploy, chooses other names, or offers too small a disk. They check
 * the invariants `discardable` (a joiner that still copies may be discarded) and `keeps-source` (a deploy that cannot copy
 * is stuck, and says why).
 */
import { declareLostForRemoval, removeMember } from '../../../ops/members/index.ts'
import { SkeinError } from '../../../platform/base/index.ts'
import type { SimProcess } from '../../sim/simulation.ts'
import type { Instance } from './instance.ts'
import { blobBytesOn, orError } from './ledger.ts'
import { DATA, Halt, type Platform, type PlatformStep } from './platform.ts'

/** Shorter than a copy over a slow link. */
const IMPATIENT_MS = 4_000
/** Longer than a server waits before it reports stuck data. */
const PATIENT_MS = 45_000

type Retry = 'same-disks' | 'empty-disks' | 'other-names'

const growth = (retry: Retry, target: number): PlatformStep => ({
  sizeAfter: (size) => (size === 1 ? target : undefined),
  run: async (platform, { size }) => undoGrowth(platform, size, retry),
})
/** In a larger cluster, the other servers take the replicas. */
const onlyThree: PlatformStep['sizeAfter'] = (size) => (size === 3 ? size : undefined)

export const IMPATIENT_STEPS: Readonly<Record<string, PlatformStep>> = {
  'undone-growth': growth('same-disks', 3),
  'undone-growth-to-six': growth('same-disks', 6),
  'undone-growth-empty-disks': growth('empty-disks', 3),
  'undone-growth-other-names': growth('other-names', 3),
  'undone-move': { sizeAfter: onlyThree, run: undoMove },
  'smaller-disk': { sizeAfter: onlyThree, run: moveToSmallerDisk },
  'other-name': { sizeAfter: onlyThree, run: moveUnderOtherName },
}

async function awaitReason(platform: Platform, instance: Instance, pattern: RegExp, invariant: string): Promise<void> {
  await platform.poll(async () => {
    const { reason } = await instance.readiness()
    if (reason === undefined) throw new Halt(`${invariant}: ${instance.name} is ready`)
    return pattern.test(reason) ? undefined : `${invariant}: ${instance.name} reports ${reason}`
  })
}

function smallMachine(platform: Platform, source: Instance): SimProcess {
  const machine = platform.newMachine()
  platform.rooms.set(machine, Math.floor(blobBytesOn(source.machine.disk) / 2))
  return machine
}

/** Ends instances that were never ready. The others must have, and serve, all data. */
async function discard(platform: Platform, joiners: readonly Instance[]): Promise<void> {
  const isGraceful = platform.draw(2) === 0
  await Promise.all(joiners.map(async (joiner) => (isGraceful ? joiner.terminate() : joiner.kill())))
  const names = joiners.map(({ name }) => name)
  for (const name of names) platform.slots.delete(name)
  await platform.checkServing?.(platform.instances(), `discardable: without ${names.join(', ')}`)
  await platform.checkDurable?.()
}

async function undoGrowth(platform: Platform, size: number, retry: Retry): Promise<void> {
  const first = platform.instances()[0] as Instance
  platform.peersIn = 'join'
  const names = platform.addSlots(size)
  // With one small disk of two, the other newcomer has all data long before the timeout.
  const hasSmallDisk = size === 3 && retry !== 'empty-disks'
  if (hasSmallDisk) platform.slots.set(names[0] as string, smallMachine(platform, first))
  else for (const name of names) platform.slots.set(name, platform.newMachine(true))
  const joiners = names.map((name) => platform.start(name))
  await platform.poll(async () => {
    const reasons = await Promise.all(joiners.map(async (joiner) => (await joiner.readiness()).reason))
    return reasons.some((reason) => reason?.includes('placement groups')) ? undefined : 'coverage: no newcomer copies'
  })
  if (await platform.isAnyReadyWithin(joiners, IMPATIENT_MS + (hasSmallDisk ? platform.draw(PATIENT_MS) : 0)))
    throw new Halt('discardable: a newcomer is ready, and so votes, while another copies')
  await discard(platform, joiners)
  platform.rooms.clear()
  await platform.simulation.sleep(platform.draw(2) * 2 * PATIENT_MS)
  if (retry === 'other-names') return void platform.addSlots(size).map((name) => platform.start(name))
  for (const { name, machine } of joiners)
    platform.slots.set(name, retry === 'same-disks' ? machine : platform.newMachine())
  for (const name of names) platform.newcomers.add(platform.start(name).name)
}

async function stopOne(platform: Platform): Promise<Instance> {
  const old = platform.shuffled()[0] as Instance
  await old.terminate()
  platform.peersIn = 'join'
  return old
}

async function undoMove(platform: Platform): Promise<void> {
  const { name, machine } = await stopOne(platform)
  platform.slots.set(name, platform.newMachine(true))
  const joiner = platform.start(name)
  // An early timeout may come before the vote has moved, or before the cluster has recorded the move.
  if (platform.draw(3) > 0) await awaitReason(platform, joiner, /^copying/, 'coverage')
  if (await platform.isAnyReadyWithin([joiner], platform.draw(IMPATIENT_MS)))
    throw new Halt('coverage: the move has not timed out')
  await discard(platform, [joiner])
  platform.slots.set(name, machine)
  const returned = platform.start(name)
  platform.newcomers.add(name)
  if (await platform.isAnyReadyWithin([returned], PATIENT_MS)) return platform.onReturned()
  if (returned.exitCause() === undefined) await awaitReason(platform, returned, /empty directory/, 'names-remedy')
  await returned.terminate()
  machine.disk.lose(DATA)
  platform.start(name)
}

async function moveToSmallerDisk(platform: Platform): Promise<void> {
  const old = await stopOne(platform)
  platform.slots.set(old.name, smallMachine(platform, old))
  const joiner = platform.start(old.name)
  await awaitReason(platform, joiner, /skein member release/, 'keeps-source')
  if (await platform.isAnyReadyWithin([joiner], PATIENT_MS))
    throw new Halt(`keeps-source: ${old.name} is ready, with room for half of the objects`)
  platform.rooms.clear()
}

/** The cluster cannot know that the old member is gone for good, so the operator follows the newcomer's advice. */
async function moveUnderOtherName(platform: Platform): Promise<void> {
  const old = await stopOne(platform)
  platform.slots.delete(old.name)
  const others = platform.instances()
  await platform.simulation.sleep(platform.draw(IMPATIENT_MS))
  const joiner = platform.start(platform.addSlots(3)[0] as string)
  if (await platform.isAnyReadyWithin([joiner], PATIENT_MS)) return
  await awaitReason(platform, joiner, new RegExp(`member remove.*Down: .*${old.name}\\b`), 'names-remedy')
  await discard(platform, [joiner])
  platform.slots.set(joiner.name, joiner.machine)
  platform.newcomers.add(platform.start(joiner.name).name)
  const operator = platform.connect(others)
  const remove = async (): Promise<void> => {
    const { members } = await operator.memberList({ linearizable: true })
    const lost = members.find(({ name, leaves }) => name === old.name && leaves !== true)
    if (lost === undefined) return
    await declareLostForRemoval(operator, lost.id, () => undefined)
    await removeMember((others[0] as Instance).machine.world, operator, lost.id, () => undefined)
  }
  await platform.poll(async () => {
    const error = await orError(remove())
    return error instanceof SkeinError ? `names-remedy: ${old.name} cannot be removed: ${error.message}` : undefined
  })
  operator.close()
}
