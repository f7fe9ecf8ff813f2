//! Stores copies of trips in a folder, one file per key.

use super::{Store, StoreError};
use proto::record::phone_backup::BackupKey;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Write as _};
use std::path::PathBuf;

/// The end of a file's name while it is written. No key ends like this.
const TEMP_SUFFIX: &str = ".new";

/// A folder with one file per key. Each driver needs a folder of their own.
#[derive(Debug)]
pub struct Files {
    folder: PathBuf,
}

impl Files {
    /// Opens a folder, and creates it if it is missing. Deletes files that a crash left unfinished.
    pub fn open(folder: impl Into<PathBuf>) -> Result<Self, StoreError> {
        let folder = folder.into();
        fs::create_dir_all(&folder)?;
        for file in fs::read_dir(&folder)? {
            let file = file?;
            let name = file.file_name();
            let key = name.to_str().and_then(|name| name.strip_suffix(TEMP_SUFFIX));
            if key.is_some_and(|key| key.parse::<BackupKey>().is_ok()) {
                fs::remove_file(file.path())?;
            }
        }
        Ok(Self { folder })
    }

    fn path(&self, key: &BackupKey) -> PathBuf {
        self.folder.join(key.to_string())
    }

    /// Makes new and deleted names survive a crash.
    fn sync(&self) -> io::Result<()> {
        File::open(&self.folder)?.sync_all()
    }
}

impl Store for Files {
    fn list(&self) -> Result<Vec<BackupKey>, StoreError> {
        let mut keys = Vec::new();
        for file in fs::read_dir(&self.folder)? {
            let name = file?.file_name();
            keys.extend(name.to_str().and_then(|name| name.parse::<BackupKey>().ok()));
        }
        keys.sort_unstable();
        Ok(keys)
    }

    fn get(&self, key: &BackupKey) -> Result<Option<Vec<u8>>, StoreError> {
        match fs::read(self.path(key)) {
            Ok(value) => Ok(Some(value)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    fn set(&self, key: &BackupKey, value: &[u8]) -> Result<(), StoreError> {
        let path = self.path(key);
        if !path.try_exists()? {
            let draft = self.folder.join(format!("{key}{TEMP_SUFFIX}"));
            let mut file = File::create(&draft)?;
            file.write_all(value)?;
            file.sync_all()?;
            fs::rename(draft, path)?;
        }
        // An earlier call may have stopped between the new name and this line.
        Ok(self.sync()?)
    }

    fn delete(&self, key: &BackupKey) -> Result<(), StoreError> {
        match fs::remove_file(self.path(key)) {
            Ok(()) => Ok(self.sync()?),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error.into()),
        }
    }
}
