/** The shapes of the soak's cluster. */

/** Never killed, because a restart hides a leak of memory or descriptors. */
export const SPARED_SERVER = 0

export type Layout = {
  readonly title: string
  /** The servers that always run, and that faults hit. */
  readonly servers: number
  /** The servers beyond these join as data servers. */
  readonly voters: number
  /** The servers that run in applications. With the spared one, so that a leak in its workers shows too. */
  readonly embedded: readonly number[]
}

export const FIVE_VOTERS: Layout = {
  title: 'five voters',
  servers: 5,
  voters: 5,
  embedded: [SPARED_SERVER, 2, 3],
}

export const WITH_DATA_SERVERS: Layout = {
  title: 'three voters and two data servers',
  servers: 5,
  voters: 3,
  embedded: [SPARED_SERVER, 2, 3],
}

export const ALL_EMBEDDED: Layout = {
  title: 'three embedded servers',
  servers: 3,
  voters: 3,
  embedded: [SPARED_SERVER, 1, 2],
}

export const ZONES = ['a', 'b', 'c'] as const

/** The spared server is alone in its zone, so that its share of the data is constant. */
export const zoneOf = (server: number): string => ZONES[server === SPARED_SERVER ? 0 : server % 2 === 1 ? 1 : 2]
