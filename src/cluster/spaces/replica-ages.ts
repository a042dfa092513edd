/** Measures how long each replica has been in the catalogue, as far as this process has seen. */
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'

export interface ReplicaAges {
  /** Notes the catalogue's replicas. Only changed records are examined. */
  update(spaces: readonly SpaceRecord[]): void
  readonly ageMs: (replica: MemberId) => number
}

export function createReplicaAges(nowMs: () => number): ReplicaAges {
  const listedMs = new Map<MemberId, number>()
  const records = new Map<GroupId, SpaceRecord>()
  let lastSpaces: readonly SpaceRecord[] = []

  const replace = (number: GroupId, record: SpaceRecord | undefined): void => {
    const copies = record?.copies ?? []
    for (const { id } of records.get(number)?.copies ?? [])
      if (!copies.some((replica) => replica.id === id)) listedMs.delete(id)
    for (const { id } of copies) if (!listedMs.has(id)) listedMs.set(id, nowMs())
    if (record === undefined) records.delete(number)
    else records.set(number, record)
  }

  return {
    update(spaces) {
      if (spaces === lastSpaces) return
      lastSpaces = spaces
      for (const space of spaces) if (records.get(space.number) !== space) replace(space.number, space)
      if (records.size === spaces.length) return
      const listed = new Set(spaces.map(({ number }) => number))
      for (const number of records.keys()) if (!listed.has(number)) replace(number, undefined)
    },
    ageMs: (replica) => nowMs() - (listedMs.get(replica) ?? nowMs()),
  }
}
