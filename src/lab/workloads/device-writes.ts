/**
 * What devices have written, and what must be left of it.
 *
 * Servers give writes their names, and a write gets another name if it is sent again after the loss of a disk. Every
 * name is owed that any disk has which is still whole: a copy never forgets. A device sends a write again, which then
 * has another name, until it was told that two copies have it. So only what was told so, and was on lost disks alone,
 * may be missing.
 */
import { EMPTY, fromBase64, text } from '../../base/index.ts'
import type { Device } from '../../edge/index.ts'
import { createHttpRemote, keyOf } from '../../edge/index.ts'
import type { SimCluster } from '../cluster.ts'

type Push = ReturnType<typeof createHttpRemote>['push']
type ShownValues = ReturnType<Device['shown']>['values']

export interface Disks {
  /** The copies that run on sound disks now, with the names of their disks. */
  copies(): readonly {
    readonly disk: string
    readonly server: string
    readonly vector: ReadonlyMap<bigint, number>
  }[]
  /** Returns whether the disk has lost nothing since it was named. */
  isWhole(disk: string): boolean
}

/** `name` is undefined if there was nothing to remove. Then `disk` is the one of the server that has answered. */
type Answer = { readonly name: string | undefined; readonly disk: string | undefined }

export type DeviceWrite = {
  readonly kind: 'put' | 'remove' | 'add'
  readonly name: string
  /** The value, the amount or the time. It tells the write apart from others of its device. */
  readonly what: string
  readonly person: string
  /** What its device showed before. */
  readonly seen: ShownValues
}

export interface DeviceWrites {
  add(write: DeviceWrite): void
  /** Returns the same calls of a device, which also note what servers answer. */
  listen<Remote extends { readonly push: Push }>(person: string, remote: Remote): Remote
  /** Looks at what the copies have. Call it often, because the next disk may be lost soon. */
  look(): void
  /** Says what is wrong if the register has these values. Undefined if nothing is. */
  mistakeIn(name: string, values: readonly string[]): string | undefined
  /** The amounts that the counter must have counted. */
  amountsIn(name: string): readonly bigint[]
  /** How many writes were lost with all the disks that had them. */
  readonly lost: number
  /** How many writes have got another name, because their devices have sent them again. */
  readonly resent: number
}

export function createDeviceWrites(disks: Disks): DeviceWrites {
  const writes = new Map<string, DeviceWrite>()
  const answers = new Map<string, readonly Answer[]>()
  /** Writes of which their device was told that two copies have them. */
  const shared = new Set<string>()
  /** What each disk had when it was last looked at. */
  const known = new Map<string, Map<string, number>>()

  const look = (): void => {
    for (const { disk, vector } of disks.copies()) {
      const had = known.get(disk) ?? new Map<string, number>()
      known.set(disk, had)
      // A copy that moves to another disk hands over what it had, so that is owed as well.
      for (const [run, number] of vector) if (number > (had.get(String(run)) ?? 0)) had.set(String(run), number)
    }
  }
  const isOwed = (name: string): boolean => {
    const [run = '', number] = name.split('/')
    return Array.from(known).some(([disk, vector]) => (vector.get(run) ?? 0) >= Number(number) && disks.isWhole(disk))
  }
  const isLost = (key: string): boolean => {
    const heard = answers.get(key) ?? []
    const isGone = ({ name, disk }: Answer): boolean =>
      name === undefined ? disk === undefined || !disks.isWhole(disk) : !isOwed(name)
    const isExcused = shared.has(key) || heard.at(-1)?.name === undefined
    return heard.length > 0 && isExcused && heard.every(isGone)
  }
  const left = (): readonly DeviceWrite[] => Array.from(writes).flatMap(([key, write]) => (isLost(key) ? [] : write))

  return {
    add(write) {
      const key = keyOfWrite(write)
      // Two removals within one millisecond count as one.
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
            for (const [key, heard] of answers)
              if (
                !shared.has(key) &&
                key.startsWith(`${person} `) &&
                heard.some(({ name }) => name !== undefined && isOwed(name))
              )
                shared.add(key)
          done(answer)
        })
      },
    }),
    look,
    mistakeIn(register, values) {
      const isHere = ({ kind, name }: DeviceWrite): boolean => kind !== 'add' && name === register
      const there = left().filter(isHere)
      const isReplaced = ({ what, person }: DeviceWrite): boolean =>
        there.some((by) =>
          // A value that was lost and sent again has another name than the one that others had seen.
          by.seen.some(({ value, name }) => value === what && (by.person === person || isOwed(name))),
        )
      const may = there.flatMap((write) => (write.kind === 'put' && !isReplaced(write) ? write.what : []))
      // What was replaced on a lost disk is gone if the device that had written either of the two has heard of that in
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
      const named = Array.from(answers).filter(([, heard]) => heard.some(({ name }) => name !== undefined))
      return named.filter(([key]) => isLost(key)).length
    },
    get resent() {
      return Array.from(answers.values()).filter((heard) => new Set(heard.map(({ name }) => name)).size > 1).length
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
        // What a server has in memory may be damaged on its disk, and then it is lost at the next start.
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
