import java.io.BufferedInputStream;
import java.io.OutputStream;
import java.util.zip.ZipEntry;
import java.util.zip.ZipInputStream;

/** Reads a zip file from the standard input, and prints the size and name of each member. */
public class ReadZip {
    public static void main(String[] arguments) throws Exception {
        try (var zip = new ZipInputStream(new BufferedInputStream(System.in, 1 << 20))) {
            for (ZipEntry entry; (entry = zip.getNextEntry()) != null; ) {
                long size = zip.transferTo(OutputStream.nullOutputStream());
                System.out.println(size + " " + entry.getName());
            }
        }
    }
}
