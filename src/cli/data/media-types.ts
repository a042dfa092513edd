/**
 * Maps file extensions to MIME types, so that browsers display objects instead of downloading them. No charset is set,
 * because it is not known.
 */
import { mimes } from 'mrmime'

/**
 * Corrections to the `mrmime` package, which omits vendor types and maps `.ts` to video. The rest match earlier
 * releases.
 */
const OVERRIDES: Readonly<Record<string, string | undefined>> = {
  ts: undefined,
  mts: undefined,
  tgz: 'application/gzip',
  rtf: 'application/rtf',
  m3u8: 'application/vnd.apple.mpegurl',
  xls: 'application/vnd.ms-excel',
  ppt: 'application/vnd.ms-powerpoint',
  odp: 'application/vnd.oasis.opendocument.presentation',
  ods: 'application/vnd.oasis.opendocument.spreadsheet',
  odt: 'application/vnd.oasis.opendocument.text',
  pptx: 'application/vnd.openxmlformats-officedocument.presentationml.presentation',
  xlsx: 'application/vnd.openxmlformats-officedocument.spreadsheetml.sheet',
  docx: 'application/vnd.openxmlformats-officedocument.wordprocessingml.document',
  '7z': 'application/x-7z-compressed',
  bz2: 'application/x-bzip2',
  tar: 'application/x-tar',
  xz: 'application/x-xz',
  xml: 'application/xml',
  yaml: 'application/yaml',
  yml: 'application/yaml',
  zst: 'application/zstd',
  flac: 'audio/flac',
  jfif: 'image/jpeg',
  ico: 'image/x-icon',
  vcf: 'text/vcard',
  m4v: 'video/mp4',
  mkv: 'video/x-matroska',
  avi: 'video/x-msvideo',
}

const TYPES: ReadonlyMap<string, string | undefined> = new Map(Object.entries({ ...mimes, ...OVERRIDES }))

/** Returns the MIME type for a file name's extension, ignoring case, or undefined if it is unknown. */
export function mediaTypeOf(name: string): string | undefined {
  const [, extension] = /[^/]\.([^./]+)$/.exec(name) ?? []
  return extension === undefined ? undefined : TYPES.get(extension.toLowerCase())
}
