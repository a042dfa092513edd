/**
 * Reports: what each server tells the home servers about itself every few seconds, and the frames that carry them. All
 * need the feature level `dataServers`.
 */
import { count, flag, group, list, member, optional, record, term, type Codec, type Fields } from './codec.ts'
import { LOAD_REPORT } from './load-report.ts'
import { ANNOUNCEMENT } from './peer-space.ts'
import type { RelayedReport, ReplicaReport, Report } from './peer-types.ts'

const REPORT = record<Report>({
  load: LOAD_REPORT,
  freeBytes: count,
  totalBytes: count,
  usedBytes: count,
  reached: list(member),
  replicas: list(record<ReplicaReport>({ space: group, term, leader: optional(member), sizeBytes: count })),
})

export const REPORT_FIELDS: Fields<{ readonly report: Report }> = { report: REPORT }

export const RELAYED_REPORT: Codec<RelayedReport> = record<RelayedReport>({
  server: member,
  isLinked: flag,
  announcement: optional(ANNOUNCEMENT),
  report: optional(REPORT),
})
