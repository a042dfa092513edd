/** The entries of `skein bucket` and `skein access-key` in the table of commands. */
import type { Command } from '../command.ts'
import { accessKey, bucket, BUCKET_OPTIONS, ACCESS_KEY_OPTIONS } from './bucket.ts'

export const BUCKET_COMMANDS: readonly Command[] = [
  {
    name: 'bucket',
    group: 'data',
    summary: 'list, make, delete and check buckets for programs that speak S3',
    usage:
      'list | create NAME | delete NAME | open NAME | ls BUCKET[/FOLDER] | get BUCKET/KEY [FILE] | put FILE BUCKET[/KEY] | rm BUCKET/KEY | copy FOLDER BUCKET/PREFIX | users NAME | allow NAME USER read|readwrite | disallow NAME USER | versions NAME [30d|off] | undelete BUCKET[/PREFIX] --since 1h [--dry-run] | check [BUCKET] [--without S1,S2]',
    options: BUCKET_OPTIONS,
    details: [
      'Every server of the cluster speaks S3’s API on its port, so the AWS SDK, rclone, s3cmd and others can use it. One request sends up to 5 GiB.',
      'ls shows a folder, and --recursive everything below it. get without FILE saves the file under its own name here, unless there is one. FILE can be -, for a pipe. get exits with 2 if there is no such file.',
      'rm deletes one file, and with --recursive a whole folder.',
      'copy gives each file the type that the end of its name tells, so that browsers show it. If a file cannot be copied, it names it, copies the others, and exits with 1.',
      'A bucket can only be deleted when it is empty.',
      'open ends the wait for a restore that was interrupted, if it cannot be repeated. Only the files that have come back are in the bucket.',
      'In a cluster with users, root says who else may read or write a bucket.',
      'versions photos 30d keeps what is replaced or deleted for 30 days, unless another lifecycle rule expires it earlier. off keeps nothing new. NAME alone shows the state and the rules.',
      'undelete puts back the files that were deleted since then. A file that somebody has written again stays as it is. An object keeps its age, so undelete says when a lifecycle rule will expire it.',
      'check says whether every file has all its copies, and names those that are damaged or lost. It exits with 0 if every file has them, and with 1 if not. With --without it says which files would be lost if these servers were, and exits with 1 if there are any.',
    ],
    examples: [
      'bucket create photos',
      'bucket allow photos ann readwrite',
      'bucket copy ~/Pictures photos/2026',
      'bucket ls photos/2026',
      'bucket get photos/2026/cat.jpg',
      'bucket versions photos 30d',
      'bucket undelete photos/2026 --since 1h',
      'bucket check --without S1,S2',
    ],
    run: bucket,
  },
  {
    name: 'access-key',
    group: 'data',
    summary: 'list, create or revoke the keys that programs for S3 need',
    usage: 'list | create [USER] | revoke ID',
    options: ACCESS_KEY_OPTIONS,
    details: [
      'Without users an access key is valid for all buckets. In a cluster with users it belongs to who makes it, may do what this user may do, and ends with the user. Root can make keys for others. Keys that were made before there were users open nothing any more.',
    ],
    examples: ['access-key create', 'access-key create ann', 'access-key revoke SKEINAXXXXXXXXXXXXXX'],
    run: accessKey,
  },
]
