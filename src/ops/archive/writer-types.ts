/** What an archive's writer needs from its server, and what it reports. */
import type { ServerOptions } from '../../cluster/member/index.ts'
import type { Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { LocalStateFile } from './local-state.ts'
import type { ArchiveSettings } from './settings.ts'
import type { ArchiveTarget, RequestCounts } from './target-files.ts'
import type { Uploader } from './uploader.ts'

export type WarningCode = 'backup-behind' | 'backup-stopped' | 'backup-missing' | 'backup-incomplete'

export type WriterHost = {
  readonly world: World
  readonly options: Pick<ServerOptions, 'dataDirectory' | 'tuning'>
  readonly settings: ArchiveSettings
  readonly target: ArchiveTarget
  readonly local: LocalStateFile
  /** One that `isFinal` says that the server stops with writes that a restore would lack. */
  readonly warn: (code: WarningCode, message: string, isFinal?: boolean) => void
  /** The server must stop, because another one has its archive, or is about to. */
  readonly onYield: (reason: Failure) => void
  /** The lease on the archive may have been renewed, or have expired. */
  readonly onLease: () => void
  /** The writer has stopped by itself. */
  readonly onRefused: (reason: Failure) => void
}

export type WriterStatus = {
  /** The age of the oldest write that a restore would lack, or 0. */
  readonly lagMs: number
  /** A healthy archive lags by up to this. */
  readonly intervalMs: number
  /** Why nothing more will be archived. */
  readonly stopped: Failure | undefined
  /** The last error, unless a request has succeeded since. */
  readonly problem: Failure | undefined
  readonly requests: RequestCounts
  readonly sent: Uploader['counts']
  /** What a restore would read: the newest image, and the records since. */
  readonly imageBytes: number
  readonly replayBytes: number
}
