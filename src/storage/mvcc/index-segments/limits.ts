/** The sizes of segments and of the steps of their work. Replicas may differ in all but `stepKeys`. Tests make them tiny. */

export type SegmentLimits = {
  /** A page, its checksum and LMDB's header fill one overflow page. */
  readonly pageBytes: number
  /** A smaller segment lives in its manifest and absorbs the next, so a lone write changes one key of each index. */
  readonly inlineBytes: number
  /** A manifest lists so many dead entries of a segment before their bitmap is rewritten. */
  readonly recentlyDead: number
  /** The largest output of a merge, which is held in memory and written in one engine batch. */
  readonly mergedBytes: number
  /** The work between two pauses of a merge, a search or a count, in bytes of segments. */
  readonly stepWork: number
  /** The keys of one logged step of a build. It decides the replicated state. */
  readonly stepKeys: number
}

export const SEGMENT_LIMITS: SegmentLimits = {
  pageBytes: 4_068,
  inlineBytes: 1_500,
  recentlyDead: 32,
  mergedBytes: 16 * 1_048_576,
  stepWork: 32_768,
  stepKeys: 1_000,
}
