/** Samples of the log entries of a shard split, for the test of the frozen formats. */
import { EMPTY, groupId, utf8 } from '../../platform/base/index.ts'
import type { SplitEntry } from './shard-split.ts'

const G = groupId(0x01020304)

export const SPLIT_ENTRIES: Readonly<Record<string, SplitEntry>> = {
  begin: { type: 'begin', child: G, at: utf8('m/') },
  drop: { type: 'drop', child: G },
  give: { type: 'give', child: G },
  given: { type: 'given', child: G },
  discard: { type: 'discard', child: G },
  receive: { type: 'receive' },
  'take pages': {
    type: 'take',
    from: { type: 'key', key: EMPTY },
    to: { type: 'key', key: utf8('n') },
    pairs: [
      { key: utf8('m'), stored: utf8('first') },
      { key: utf8('mm'), stored: EMPTY },
    ],
  },
  'take changes': {
    type: 'take',
    from: { type: 'change', main: 0x010203040506, sub: 0 },
    to: { type: 'change', main: 0x010203040506, sub: 7 },
    pairs: [],
  },
  open: { type: 'open', revision: 258 },
  'open with indexes': { type: 'open', revision: 258, indexes: [utf8('first'), utf8('second')] },
}
