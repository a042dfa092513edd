/** How a benchmark spreads keys over Raft groups: as separate spaces, or as shards of one space. */
import type { Client } from '../src/client/index.ts'

export type Layout = {
  /** The layout's description in the report. */
  readonly words: string
  make(client: Client, groups: number): Promise<void>
  put(client: Client, group: number, key: string, value: string): Promise<unknown>
}

export const SPACES: Layout = {
  words: 'as many spaces as servers',
  async make(client, groups) {
    for (let group = 0; group < groups; group++) await client.spaces.create(spaceOf(group))
  },
  put: async (client, group, key, value) => client.space(spaceOf(group)).put(key, value),
}

export const WIDE: Layout = {
  words: 'one sharded space with as many shards as servers',
  async make(client, groups) {
    const cuts = Array.from({ length: groups - 1 }, (_, i) => folderOf(i + 1))
    await client.spaces.createWide('wide', { cuts })
  },
  put: async (client, group, key, value) =>
    client.space('wide', { kind: 'wide' }).put(`${folderOf(group)}${key}`, value),
}

const spaceOf = (group: number): string => `space-${group + 1}`
/** Partition keys sort in the order of their group numbers. */
const folderOf = (group: number): string => `${1_000 + group}/`
