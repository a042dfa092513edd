/**
 * Model of offline clients' writes, and which of them must survive.
 *
 * Servers assign the dots, so a write resent after a disk loss gets a new one. Every dot on an intact disk must
 * survive. A client resends a write until two replicas have acknowledged it, so only an acknowledged write whose disks
 * were all lost may be missing.
 */
import { EMPTY, fromBase64, text } from '../../platform/base/index.ts'
import { createHttpRemote, keyOf, type OfflineClient } from '../../client/offline/index.ts'
import type { SimCluster } from '../cluster.ts'

type Push = ReturnType<typeof createHttpRemote>['push']
type ShownValues = ReturnType<OfflineClient['visibleEntry']>['values']

export interface Disks {
  /** The replicas running on healthy disks, with their disk ids. */
  copies(): readonly {
    readonly disk: string
    readonly server: string
    readonly vector: ReadonlyMap<bigint, number>
  }[]
  /** Whether the disk with this id has lost no data since the id was issued. */
  isWhole(disk: string): boolean
}

/**
 * A server's response to a pushed write. `name` is the write's dot, undefined for a no-op removal. `disk` is the
 * server's disk id.
 */
type Answer = { readonly name: string | undefined; readonly disk: string | undefined }

export type DeviceWrite = {
  readonly kind: 'put' | 'remove' | 'add'
  readonly name: string
  /** The value, amount or timestamp, which identifies the write among its client's writes. */
  readonly what: string
  readonly person: string
  /** The register values that the offline client had observed before this write: its causal context. */
  readonly seen: ShownValues
}

export interface DeviceWrites {
  add(write: DeviceWrite): void
  /** Wraps an offline client's remote to record the servers' responses. */
  listen<Remote extends { readonly push: Push }>(person: string, remote: Remote): Remote
  /** Samples the replicas' version vectors. Call often, since a disk may be lost at any time. */
  look(): void
  /** Whether an intact disk has the write with this dot. */
  readonly isOwed: (name: string) => boolean
  /** Checks a register's final values against the recorded writes. Returns what is wrong, or undefined. */
  checkRegister(name: string, values: readonly string[]): string | undefined
  /** Returns the increments that the named CRDT counter's final value must include. */
  amountsIn(name: string): readonly bigint[]
  /** Number of writes lost along with all disks that had them. */
  readonly lost: number
  /** Number of writes that got a second dot because they were resent. */
  readonly resent: number
}

export function createDeviceWrites(disks: Disks): DeviceWrites {
  const writes = new Map<string, DeviceWrite>()
  const answers = new Map<string, readonly Answer[]>()
  /** Writes acknowledged to their client as being on two replicas. */
  const shared = new Set<string>()
  /** Last sampled version vector of each disk. */
  const known = new Map<string, Map<string, number>>()

  const look = (): void => {
    for (const { disk, vector } of disks.copies()) {
      const had = known.get(disk) ?? new Map<string, number>()
      known.set(disk, had)
      // Never lower a disk's recorded version vector: a replica that moves away hands over its writes, so they must
      // still survive.
      for (const [run, number] of vector) if (number > (had.get(String(run)) ?? 0)) had.set(String(run), number)
    }
  }
  const isOwed = (name: string): boolean => {
    const [run = '', number] = name.split('/')
    return Array.from(known).some(([disk, vector]) => (vector.get(run) ?? 0) >= Number(number) && disks.isWhole(disk))
  }
  const isLost = (key: string): boolean => {
    const received = answers.get(key) ?? []
    const isGone = ({ name, disk }: Answer): boolean =>
      name === undefined ? disk === undefined || !disks.isWhole(disk) : !isOwed(name)
    const isExcused = shared.has(key) || received.at(-1)?.name === undefined
    return received.length > 0 && isExcused && received.every(isGone)
  }
  const left = (): readonly DeviceWrite[] => Array.from(writes).flatMap(([key, write]) => (isLost(key) ? [] : write))

  return {
    add(write) {
      const key = keyOfWrite(write)
      // Merge the writes' causal contexts: two removals in the same millisecond share one entry in this model.
      const before = writes.get(key)?.seen ?? []
      writes.set(key, { ...write, seen: [...before, ...write.seen] })
    },
    listen: (person, remote) => ({
      ...remote,
      push(request, done) {
        return remote.push(request, (answer) => {
          look()
          const disk = disks.copies().find(({ server }) => server === request.server)?.disk
          for (const [place, { kind, cell, value, amount, timeMs }] of request.writes.entries()) {
            if (answer.type !== 'taken') break
            const what = { put: value, add: amount, remove: String(timeMs) }[kind]
            const key = [person, kind, cell, what].join(' ')
            answers.set(key, [...(answers.get(key) ?? []), { name: answer.results[place]?.name, disk }])
            shared.delete(key)
          }
          if (answer.type === 'taken' && answer.isAlone !== true)
            for (const [key, received] of answers)
              if (
                !shared.has(key) &&
                key.startsWith(`${person} `) &&
                received.some(({ name }) => name !== undefined && isOwed(name))
              )
                shared.add(key)
          done(answer)
        })
      },
    }),
    look,
    isOwed,
    checkRegister(register, values) {
      const isHere = ({ kind, name }: DeviceWrite): boolean => kind !== 'add' && name === register
      const there = left().filter(isHere)
      const isReplaced = ({ what, person }: DeviceWrite): boolean =>
        there.some((by) =>
          // A value that was lost and resent has a new dot, which other clients had not observed.
          by.seen.some(({ value, name }) => value === what && (by.person === person || isOwed(name))),
        )
      const may = there.flatMap((write) => (write.kind === 'put' && !isReplaced(write) ? write.what : []))
      // A value overwritten on a lost disk may still be gone, if the client of either write learned of the overwrite in
      // time.
      const replaced = new Set(
        Array.from(writes.values())
          .filter(isHere)
          .flatMap(({ seen }) => seen.map(({ value }) => value)),
      )
      const must = may.filter((value) => !replaced.has(value))
      if (must.every((value) => values.includes(value)) && values.every((value) => may.includes(value)))
        return undefined
      const [has, wanted, possible] = [values, must, may].map((some) => some.map(textOf).toSorted().join())
      return `has ${has} instead of ${wanted}, or some of ${possible}`
    },
    amountsIn: (counter) =>
      left().flatMap(({ kind, name, what }) => (kind === 'add' && name === counter ? BigInt(what) : [])),
    get lost() {
      const named = Array.from(answers).filter(([, received]) => received.some(({ name }) => name !== undefined))
      return named.filter(([key]) => isLost(key)).length
    },
    get resent() {
      return Array.from(answers.values()).filter((received) => new Set(received.map(({ name }) => name)).size > 1)
        .length
    },
  }
}

const textOf = (value: string): string => text(fromBase64(value) ?? EMPTY)

function keyOfWrite({ person, kind, name, what }: DeviceWrite): string {
  return [person, kind, keyOf(kind === 'add' ? 'COUNTER' : 'REGISTER', name), what].join(' ')
}

export function disksOf({ servers, writesAt }: SimCluster, space: string): Disks {
  return {
    copies: () =>
      servers.flatMap(({ name, process, running }) => {
        const vector = running && writesAt(name, space)
        // Skip a replica on a damaged disk: its in-memory state may be lost at the next restart.
        if (vector === undefined || process.disk.isDamaged) return []
        return { disk: `${name} ${process.disk.losses}`, server: String(running?.memberId), vector }
      }),
    isWhole: (disk) =>
      servers.some(
        ({ name, process, removed, member }) =>
          disk === `${name} ${process.disk.losses}` && !removed && member?.isOut !== true,
      ),
  }
}
