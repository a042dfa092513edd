/** Returns a time zone's UTC offset at a Unix time, both in milliseconds. Negative west of Greenwich. */
export type OffsetAt = (atMs: number) => number
