/**
 * Coverage probes: rare events that the lab's campaigns must reach with some seed. They never affect behaviour.
 * Source: FoundationDB's `CODE_PROBE`, formerly `TEST` (Zhou et al., SIGMOD 2021, section 4).
 */
export const PROBES = [
  'log-tail-cut',
  'log-append-undone',
  'leader-gives-way',
  'leadership-handed-over',
  'snapshot-received',
  'snapshot-dropped',
  'unfinished-write-taken-back',
  'proposal-came-twice',
  'resent-write-recognised',
  'word-of-deposed-leader-ignored',
  'read-by-clock',
  'call-asked-elsewhere',
  'call-asked-later',
] as const
export type ProbeName = (typeof PROBES)[number]
