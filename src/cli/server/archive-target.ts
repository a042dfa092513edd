/** Opens the target of `skein server --backup-to`, with the S3 settings of its flags. */
import { openArchiveTarget } from '../../ops/node/targets/index.ts'
import type { OpenArchiveTarget } from '../../server/index.ts'
import { settingsOf } from '../backup/s3-settings.ts'
import type { Parsed } from '../options.ts'

export const archiveTargetOf =
  (parsed: Parsed): OpenArchiveTarget =>
  async (world, backup, dataDirectory) =>
    openArchiveTarget(world, backup, dataDirectory, settingsOf(parsed))
