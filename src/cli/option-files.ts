/** Reads the files that options and variables name. */
export { readOptionBytes, readOptionFile, readPemFile } from '../platform/world/node/index.ts'
