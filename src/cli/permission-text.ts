/** Formats a permission for a sentence: `readwrite` becomes `read and write`. */
export const permissionText = (permission: string): string =>
  permission === 'readwrite' ? 'read and write' : permission
